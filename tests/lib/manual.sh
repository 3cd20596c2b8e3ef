# shellcheck shell=bash
# Extracts examples from the manual in $root/docs. Sourced.

blocks() { # LANGUAGE PAGE HEADING: that section's fenced blocks, without indentation
    awk -v language="$1" -v heading="$3" '/^#+ / { sub(/^#+ /, ""); section = $0 }
        /^ *```/ { inside = section == heading && $1 == "```" language; next }
        inside { sub(/^ +/, ""); print }' "$root/docs/$2.md"
}

# console_commands PAGE HEADING: the commands without prompts and output, or "false" if there are none.
console_commands() { blocks console "$1" "$2" | sed -n 's/^[a-z0-9]*# //p' | grep . || echo false; }

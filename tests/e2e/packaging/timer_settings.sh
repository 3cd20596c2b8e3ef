#!/usr/bin/env bash
# Tests how deploy/container/quorate reads timers.env and judges Compose, without Docker. container.sh runs the timers themselves.
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
. "$root/tests/lib/check.sh"
. "$root/deploy/container/lib.sh"
file=$(mktemp)
trap 'rm -f "$file"' EXIT

parse() { printf %b "$1" > "$file" && (timer_settings "$file") 2>&1; }
reads() { same_value "$(parse "$1")" "$2"; }
rejects_line() {
    local output
    ! output=$(parse "# Timers\n$1\n") && [[ $output = *"$file:2: "* && $output != *password* ]]
}

for text in 'BACKUP_KEEP=42' 'BACKUP_KEEP="42"\n' "BACKUP_KEEP='42' # it's a week\n" 'BACKUP_KEEP=42 \t\n' 'BACKUP_KEEP=42 # "a week"\n' \
    '\xef\xbb\xbfBACKUP_KEEP="42"\r\n\r\n' '  export BACKUP_KEEP = 42\n' '  # BACKUP_KEEP=1\nBACKUP_KEEP=7\nBACKUP_KEEP=42\xc2\xa0\n'; do
    check "reads $text" reads "$text" BACKUP_KEEP=42
done
check "reads CR line ends" reads '# Timers\rBACKUP_KEEP=7\rBACKUP_KEEP="42" # a week\r' BACKUP_KEEP=42
check "and counts them as lines" grep -q "$file:3: " <(parse '# Timers\r\n\rBACKUP_KEEP=0\r')
check "an empty value disables a timer" reads 'BACKUP_KEEP=1\nBACKUP_KEEP= # off\n' BACKUP_KEEP=
urls='http://a.example/a.crl?x=1&y=$z#part http://b.example/b.crl'
for quote in '' '"' "'"; do check "URLs are not interpreted within [$quote]" reads "CRL_URLS=$quote$urls$quote # both\n" "CRL_URLS=$urls"; done
check "quotes protect a number sign" reads 'http_proxy="a #b"\n' 'http_proxy=a #b'
for text in 'BACKUP_KEEP: 42' BACKUP_KEEP BACKUP_KEEP=0 'BACKUP_KEEP=42 days' backup_keep=42 CRL_URL=http://a.example \
    'CRL_URLS="http://user:password@a.example' 'CRL_URLS=http://a.example, http://b.example' 'B\0A\0C\0K\0'; do
    check "names the line of $text" rejects_line "$text"
done

refuses_compose() { [[ $( (check_compose "$@") 2>&1) = *docker-compose-v2* ]]; }
for engine in 26.0.0 28.2.2; do check "Compose 1.29 is refused on Engine $engine" refuses_compose 1.29.2 $engine; done
check "it is accepted on Engine 25" check_compose 1.29.2 25.0.5
check "Compose 2 is accepted on Engine 26" check_compose 2.26.1-4 26.1.5+dfsg1
check_end

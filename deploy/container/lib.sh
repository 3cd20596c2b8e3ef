# shellcheck shell=bash
# Functions shared by the scripts in this directory. The caller defines "ksctl_at N ARGUMENT...", which runs ksctl on server N,
# and "jq_at N ARGUMENT...", which runs the image's jq while that server is up.

die() {
    echo "${0##*/}: $*" >&2
    exit 1
}

# retry SECONDS COMMAND...: prints only the output of the last attempt.
retry() {
    local end=$((SECONDS + $1)) output
    shift
    until output=$("$@" 2>&1); do
        [ $SECONDS -lt $end ] || { echo "$output" >&2; return 1; }
        sleep 1
    done
    [ -z "$output" ] || echo "$output"
}

# lf_line_ends [-i] FILE: converts CR and CRLF line ends to LF.
lf_line_ends() { LC_ALL=C sed -E 's/\r+$//; s/\r/\n/g' "$@"; }

# env_lines FILE: prints each line as NAME=VALUE, without quotes, comments, "export", padding or a byte order mark.
env_lines() {
    [ ! -e "$1" ] || lf_line_ends "$1" | LC_ALL=C sed -E 's/^\xef\xbb\xbf//; s/\xc2\xa0/ /g; s/\x00/?/g; s/^\s*(export\s+)?//; s/^[#;].*//
        /^\w+\s*=\s*["\x27]/ !s/\s+#.*//; s/\s+$//; s/^(\w+)\s*=\s*/\1=/
        s/^(\w+=)("\s*([^"]*)"|\x27\s*([^\x27]*)\x27)\s*(#.*)?$/\1\3\4/; s/\s+$//'
}

# timer_settings FILE: prints the settings for "docker run --env-file". Errors omit the value, which may contain a password.
timer_settings() {
    local line name value n=0 LC_ALL=C
    local -A settings=()
    while IFS= read -r line || [ -n "$line" ]; do
        n=$((n + 1)) name=${line%%=*} value=${line#*=}
        [ -n "$line" ] || continue
        # Docker takes the value of a name without "=" from the environment.
        [[ $line =~ ^[A-Za-z_][A-Za-z0-9_]*(=|$) ]] || die "$1:$n: expected NAME=VALUE in UTF-8"
        [[ $value != [\"\']* ]] || die "$1:$n: the quotes must enclose the whole value of $name"
        case $name in
        BACKUP_KEEP | BACKUP_MAX_AGE_HOURS | CRL_MAX_AGE_HOURS)
            [[ $value =~ ^([1-9][0-9]{0,5})?$ ]] || die "$1:$n: $name must be a number from 1 to 999999"
            ;;
        CRL_URLS) [[ ! $value =~ [,\;]([[:space:]]|http)|\\$|^CRL_URLS$ ]] || die "$1:$n: CRL_URLS must list URLs on one line, separated by spaces" ;;
        *) [[ ! ${name^^} =~ BACKUP|CRL ]] || die "$1:$n: unknown setting $name; see quorate-timer(8)" ;;
        esac
        settings[$name]=$line
    done < <(env_lines "$1")
    printf '%s\n' "${settings[@]}"
}

readonly INSTALL_COMPOSE="install docker-compose-v2 on Ubuntu, docker-compose on Debian, or docker-compose-plugin if Docker came from docker.com"

find_compose() {
    [ -z "${COMPOSE:-}" ] || return 0
    if docker compose version > /dev/null 2>&1; then COMPOSE="docker compose"; else COMPOSE=docker-compose; fi
    command -v "${COMPOSE%% *}" > /dev/null || die "Docker Compose is not installed; $INSTALL_COMPOSE"
}

# check_compose COMPOSE_VERSION ENGINE_VERSION: to recreate a container, Compose 1 stops it and then reads a field that Engine 26 removed.
check_compose() {
    [[ $1 != 1.* || ${2%%.*} -lt 26 ]] ||
        die "Compose $1 would stop the key servers and fail to restart them on Docker Engine $2, so nothing was changed;" \
            "for Compose 2, $INSTALL_COMPOSE"
}
require_safe_compose() { check_compose "$($COMPOSE version --short)" "$(docker version -f '{{.Server.Version}}')"; }

random_hex() { od -An -N32 -tx1 /dev/urandom | tr -d ' \n'; }

# write_secret FILE TEXT: readable only by root and the group of the image's user.
write_secret() {
    (umask 077 && printf '%s\n' "$2" > "$1.new")
    chown 0:848 "$1.new"
    chmod 0440 "$1.new"
    sync "$1.new"
    mv "$1.new" "$1"
}

# ensure_secret FILE: generates the file, or corrects the permissions of an existing one.
ensure_secret() {
    [ -s "$1" ] || write_secret "$1" "$(random_hex)"
    chown 0:848 "$1"
    chmod 0440 "$1"
}

# ensure_server_secrets DIR N: fills DIR/ksN, which server N mounts at /etc/quorate. Existing secrets are kept.
ensure_server_secrets() {
    ensure_secret "$1/bootstrap.secret"
    ensure_secret "$1/backup.key"
    install -d -m 0750 -g 848 "$1/ks$2"
    ensure_secret "$1/ks$2/node.key"
    ln -f "$1/bootstrap.secret" "$1/backup.key" "$1/ks$2/"
}

# initial_policy SERVER_ADDRESS [GROUP_SETTING...]
initial_policy() {
    printf '    %s;\n' "server_address = \"$1\"" "${@:2}" |
        sed -e '/^ *server_address/ { r /dev/stdin' -e 'd; }' "$(dirname "${BASH_SOURCE[0]}")/group.conf"
}

# write_api_access DIR N URL: saves the CA certificate and a read-only token in DIR, and prints a curl command that uses them.
# The token has the longest lifetime that the API allows, and is replaced in its last year. A client may use a copy of an earlier
# one, so none is revoked. Releases up to 0.6.0 created 90-day tokens, and did not save their names.
write_api_access() {
    local ca tokens name token note=''
    ca=$(ksctl_at "$2" cluster authority) && tokens=$(ksctl_at "$2" token list) || return 1
    name=$(cat "$1/viewer.name" 2> /dev/null) || name=''
    if [[ -z $name || $tokens != *"$name "* || -z $(find "$1/" -name viewer.token -mtime -3285) ]]; then
        [[ $tokens != *"viewer-ks$2-"* ]] || note="This token is new. Update any copies of an earlier one, and then revoke it; see: ksctl token list"
        name=viewer-ks$2-$(date +%s)
        token=$(ksctl_at "$2" token create "$name" --role viewer --expires 3650d 2> /dev/null) || return 1
        write_secret "$1/viewer.token" "$token"
        echo "$name" > "$1/viewer.name"
    fi
    echo "$ca" > "$1/ca.pem"
    printf '\nQuery the cluster with:\n\n'
    echo "  curl --cacert $1/ca.pem -H \"Authorization: Bearer \$(cat $1/viewer.token)\" $3"
    [ -z "$note" ] || printf '\n%s\n' "$note"
}

# query N FILTER COMMAND...: applies a jq filter to the output of a ksctl command on server N.
query() {
    local json
    json=$(ksctl_at "$1" json "${@:3}") && jq_at "$1" -r "$2" <<< "$json"
}

# nodes N: one line "ID HOST:PORT up|down NAME" for each key server, as server N sees it.
nodes() {
    query "$1" '.nodes[] | (if .host then "\(.host):\(.cluster_endpoint | split(":")[-1])" else .cluster_endpoint end) as $endpoint
        | [.node_id, $endpoint, if .self or .connected then "up" else "down" end, .name] | join(" ")' cluster status
}

# can_spare N HOST:PORT: does server N see a majority that does not include that server?
can_spare() { nodes "$1" 2> /dev/null | awk -v lost="$2" '$2 != lost && $3 == "up" { n++ } END { exit n < 2 }'; }

# remove_node N HOST:PORT: fails until a successor is elected if that server was the primary.
remove_node() {
    local ids id
    ids=$(nodes "$1" | awk -v lost="$2" '$2 == lost { print $1 }') || return 1
    for id in $ids; do ksctl_at "$1" cluster remove "$id" || return 1; done
}

has_three_voters() { [ "$(query "$1" '.voters >= 3' cluster status)" = true ]; }

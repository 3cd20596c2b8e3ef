#!/usr/bin/env bash
# Credentials that are ambiguous or in the wrong place: subjects of client certificates, URLs that only resemble
# loopback, and secrets pasted where a file name belongs.
set -u
umask 077
# shellcheck disable=SC2034
E2E=qcred
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../lib/e2e.sh"
dir=$NETLAB_DIR
NETLAB_API="listen = [ \"127.0.0.1\", \"10.1.11.2\" ]; client_authority_file = \"$dir/users.pem\";"
prints() { "${@:2}" > "$dir/printed" 2>&1; grep -Eq -- "$1" "$dir/printed" || { head -n 5 "$dir/printed"; false; }; }
token() { netlab_ksctl 1 token create "$1" --role "$2" > "$dir/$1.token" 2> /dev/null; }
new_certificate() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 "$@" 2> /dev/null; }

new_certificate -subj /CN=UserCA -keyout "$dir/users.key" -out "$dir/users.pem"
netlab_up 0 2
netlab_psk > /dev/null
require "a cluster starts" netlab_cluster 1
require "a token is created" netlab_wait 10 token jane viewer
token Users crypto-officer
netlab_ksctl 1 cluster authority > "$dir/ca.pem"

# ---- Client certificates ----

with_subject() { # SUBJECT, in which ~ stands for a NUL
    new_certificate -subj "$1" -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth \
        -addext authorityKeyIdentifier=none -keyout "$dir/client.key" -outform DER -out "$dir/client.der"
    LC_ALL=C sed 's/Users~/Users\x00/g' "$dir/client.der" |
        openssl x509 -inform DER -signkey "$dir/client.key" |
        openssl x509 -CA "$dir/users.pem" -CAkey "$dir/users.key" | cat - "$dir/client.key" > "$dir/client.pem"
    netlab_ksctl 2 -s https://10.1.11.2:8443 --ca "$dir/ca.pem" --cert "$dir/client.pem" show user
}
check "one common name identifies the user" netlab_wait 10 prints '^jane, viewer' with_subject /DC=example/OU=Users/CN=jane
for subject in /DC=example/CN=Users/CN=jane /CN=jane/CN=Users /CN=Users+CN=jane /CN=Users/O=Example/CN=Users; do
    check "$subject is rejected as ambiguous" prints 'more than one common name' with_subject "$subject"
done
check "a subject without a common name is rejected" prints 'no common name' with_subject /OU=Users
check "a name does not end at a NUL" prints 'no common name' with_subject /CN=Users~jane
longest=$(printf 'u%.0s' {1..63})
require "a token has the longest name" token "$longest" crypto-officer
check "the longest name identifies its user" prints "^$longest, crypto-officer" with_subject "/CN=$longest"
check "a longer name is not truncated" prints 'no common name' with_subject "/CN=${longest}x"

# ---- URLs ----

# This server records every request that leaves ks1 in cleartext. The one on ks1's loopback redirects to it.
recorder='
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        print("request", self.path, self.headers["Authorization"])
        self.send_response(307)
        self.send_header("Location", "http://10.1.12.2:8080/redirected")
        self.end_headers()
http.server.socketserver.TCPServer((sys.argv[1], 8080), Handler).serve_forever()'
netlab_start recorder ks2 python3 -u -c "$recorder" 10.1.12.2
netlab_start redirector ks1 python3 -u -c "$recorder" 127.0.0.1
for host in 10.1.12.2 127.0.0.1; do
    require "the test server at $host answers" netlab_wait 20 netlab_in ks1 curl -s --noproxy '*' "http://$host:8080/"
done
echo "10.1.12.2 localhost-proxy.test localhost.test 127.gateway.test 127.0.0.1.test" > "$dir/hosts"
at_url() { # URL [OPTION...]
    # shellcheck disable=SC2016
    netlab_in ks1 env http_proxy=http://10.1.12.2:8080 ALL_PROXY=http://10.1.12.2:8080 no_proxy= NO_PROXY= \
        unshare -m sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$dir/hosts" "$NETLAB_BIN/ksctl" -s "$@" show user
}
with_token() { at_url "$1" --token-file "$dir/jane.token"; }
for url in http://{10.1.12.2,localhost-proxy.test,localhost.test,127.gateway.test,127.0.0.1.test}:8080 \
    http://{localhost,127.0.0.1,localhost:8480}@10.1.12.2:8080 HTTP://10.1.12.2:8080 http://127.0.0.1:8480,http://10.1.12.2:8080; do
    check "no token goes to $url" prints 'refusing to send a token' with_token "$url"
done
for url in 'http://10.1.12.2:8080#@localhost' 'http://10.1.12.2:8080?@localhost' ftp://10.1.12.2:8080 10.1.12.2:8080; do
    check "$url is not a server URL" prints 'expected http://' with_token "$url"
done
check "no password goes to another host" prints '^ksctl: http://10.1.12.2:8080: refusing' at_url http://jane:secret@10.1.12.2:8080
for url in http://{127.0.0.1,127.1,localhost}:8480 HTTP://LOCALHOST:8480/; do
    check "$url is loopback, and bypasses the proxy" prints '^jane, viewer' with_token "$url"
done
check "a redirect is not followed" prints 'HTTP 307' with_token http://127.0.0.1:8080
check "only the test's own request left the host" [ "$(grep '^request' "$dir/recorder.log")" = "request / None" ]

# ---- Secrets in place of file names ----

secret=9f3c1e7a5b2d4086c1a7e3f59b0d2648a5c7e9f1b3d50724e6a8c0f2d4b61835
hides() { prints "$@" && ! grep -F "${secret:8:16}" "$dir/printed"; }
psk_entry() { echo "psk = ( { peer = \"10.1.13.2\"; secret_file = \"$1\"; } );"; }
ksd_check() { # NODE_SETTINGS OTHER_SECTIONS
    echo "node = { listen = \"10.1.12.2\"; data_dir = \"$dir/test.data\"; $1 }; $2" > "$dir/test.conf"
    netlab_in ks2 "$NETLAB_BIN/ksd" -t -c "$dir/test.conf"
}
agent_check() { # CREDENTIALS
    netlab_gm_conf 1 10.1.11.2
    sed -i '/^psk/d' "$dir/gm1.conf"
    echo "$1" >> "$dir/gm1.conf"
    netlab_in ks2 "$NETLAB_BIN/gm-agent" -t -c "$dir/gm1.conf"
}
put_policy() {
    netlab_in ks1 curl -s --noproxy '*' -X PUT -H "Authorization: Bearer $(cat "$dir/Users.token")" \
        -H 'Content-Type: application/json' -d "$1" http://127.0.0.1:8480/v1/policy
}
local_ksctl() { netlab_ksctl 1 -s http://127.0.0.1:8480 "$@"; }
check "ksd: psk.secret_file" hides 'not shown' ksd_check "" "$(psk_entry "$secret")"
check "ksd: ike.ppk.secret_file" hides 'not shown' ksd_check "" "ike = { ppk = ( { id = \"a\"; secret_file = \"/$secret\"; } ); };"
check "ksd: ike.private_key" hides 'not shown' ksd_check "" "ike = { certificate = \"$dir/users.pem\"; private_key = \"$secret\"; };"
check "ksd: node.node_key_file" hides 'found a key' ksd_check "node_key_file = \"$secret\";" ""
check "ksd: a mistyped path is still shown" prints "$dir/missing/psk" ksd_check "" "$(psk_entry "$dir/missing/psk")"
check "gm-agent: psk_file" hides 'not shown' agent_check "psk_file = \"$secret\";"
check "gm-agent: ppk.secret_file" hides 'not shown' agent_check \
    "psk = \"$secret\"; protocol = \"gikev2\"; ppk = { id = \"a\"; secret_file = \"$secret\"; };"
check "gm-agent: private_key" hides 'not shown' agent_check \
    "certificate = \"$dir/users.pem\"; trust_anchors = \"$dir/users.pem\"; private_key = \"$secret\";"
psk_entry "$secret" > "$dir/policy.conf"
check "ksctl policy apply" hides 'not shown' local_ksctl policy apply "$dir/policy.conf"
check "ksctl branch add --secret-file" hides 'not shown' local_ksctl branch add 10.1.13.2 --secret-file "$secret"
check "ksctl --token-file" hides 'not shown' local_ksctl --token-file "$secret" show user
check "API: a JSON policy" hides 'not shown' put_policy "{\"psk\": [{\"peer\": \"10.1.13.2\", \"secret_file\": \"$secret\"}]}"
check "API: a policy file" hides 'not shown' put_policy "$(jq -Rs '{conf: ., name: "policy.conf"}' "$dir/policy.conf")"

sed -i "s|secret\(_file\)\? = \"[^\"]*\"|secret_file = \"$secret\"|" "$dir/ksd1.conf"
check "the client CA is trusted before the reload" prints '^jane, viewer' with_subject /CN=jane
cp "$dir/ca.pem" "$dir/users.pem"
kill -HUP "$(cat "$dir/ksd1.pid")"
check "the log explains a rejected reload" netlab_wait 10 hides 'cannot open.*not shown' cat "$dir/ksd1.log"
check "a replaced client CA loses its trust although the reload is rejected" prints 'Authentication required' \
    netlab_ksctl 2 -s https://10.1.11.2:8443 --ca "$dir/ca.pem" --cert "$dir/client.pem" show user
check "the audit log has the requests without the secret" netlab_wait 10 hides 'failed.*not shown' local_ksctl audit
check "so does show tech" hides 'not shown' local_ksctl show tech
e2e_end

#!/usr/bin/env bash
# Root's hand on a key server that runs as a user of its own: ksd -t says what the service will find, a restore by root is the
# service's, and where a file is root's all the same, ksd names it. Nobody (65534) stands for the packages' user.
set -u
E2E=qsu
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
user=65534

ksd_test() { "$NETLAB_BIN/ksd" -t -c "$dir/ksd1.conf"; }
refuses() { # TEXT: ksd -t fails and says so
    ! ksd_test > "$dir/said" 2>&1 && grep -q "$1" "$dir/said" || { sed 's/^/# /' "$dir/said"; return 1; }
}
start() { netlab_start ksd1 ks1 setpriv --reuid=$user --regid=$user --clear-groups --inh-caps=-all,+net_bind_service \
    --ambient-caps=-all,+net_bind_service --bounding-set=-all,+net_bind_service env CREDENTIALS_DIRECTORY="$dir/lent" "$NETLAB_BIN/ksd" -c "$dir/ksd1.conf"; }
ends() { ! kill -0 "$(cat "$dir/ksd1.pid")" 2> /dev/null || grep -qs '^State:.Z' "/proc/$(cat "$dir/ksd1.pid")/status"; }
log_has() { grep -q "$1" "$dir/ksd1.log"; }
data_empty() { rm -rf "$dir/ks1.data" && install -d -m 0700 -o $user -g $user "$dir/ks1.data"; }

netlab_up 1 1
netlab_psk > /dev/null
netlab_ksd_conf 1
chmod 0755 "$dir"
# As packages do it: the configuration is root's and readable for the service, the node key is lent to it.
install -d -m 0750 -g $user "$dir/lent"
od -An -N32 -tx1 /dev/urandom | tr -d ' \n' > "$dir/lent/node.key"
chown 0:$user "$dir/lent/node.key" "$dir/psk" "$dir/ksd1.conf"
chmod 0440 "$dir/lent/node.key" && chmod 0640 "$dir/psk" "$dir/ksd1.conf"
sed -i '/node_key_file/d' "$dir/ksd1.conf"
(umask 077; od -An -N32 -tx1 /dev/urandom | tr -d ' \n' > "$dir/backup.key"; chown $user "$dir/backup.key")
data_empty

# ksd -t by root.
check "ksd -t by root takes files that are readable for the service" ksd_test
chmod 0600 "$dir/psk"
check "and refuses a pre-shared key that is root's alone" refuses 'psk.secret_file.*Permission denied'
chmod 0640 "$dir/psk"
chmod 0600 "$dir/ksd1.conf"
check "and a configuration that is" refuses 'ksd1.conf.*ermission denied'
chmod 0640 "$dir/ksd1.conf"
(umask 077; cp "$dir/lent/node.key" "$dir/root.key")
cp -p "$dir/ksd1.conf" "$dir/good.conf"
sed -i "s#^node = {#&\n    node_key_file = \"$dir/root.key\";#" "$dir/ksd1.conf"
check "and a node key of root's that the configuration names" refuses 'node_key_file.*permission denied'
cp -p "$dir/good.conf" "$dir/ksd1.conf"

# A restore by root.
start
check "the service runs" e2e_ready
check "a backup" e2e_direct 1 netlab_ksctl 1 cluster backup "$dir/the.backup"
netlab_stop ksd1
restore() { CREDENTIALS_DIRECTORY=$dir/lent "$NETLAB_BIN/ksd" -c "$dir/ksd1.conf" --restore "$dir/the.backup" >> "$dir/restore.log" 2>&1; }
data_empty
check "root restores it" restore
check "all files are the service's" [ -z "$(find "$dir/ks1.data" ! -uid $user)" ]
start
check "which runs on them" e2e_ready
netlab_stop ksd1

# On a new machine, the data directory is missing or belongs to root, and the user is found by name.
printf '%s\n' root:x:0:0::/: "quorate:x:$user:$user::/:" > "$dir/passwd"
offline() {
    CREDENTIALS_DIRECTORY=$dir/lent netlab_in ks1 unshare -m sh -c 'mount --bind "$0" /etc/passwd && exec "$@"' "$dir/passwd" \
        "$NETLAB_BIN/ksd" -c "$dir/ksd1.conf" "$@" >> "$dir/restore.log" 2>&1
}
is_handed_over() { [ "$(stat -c %a "$dir/ks1.data")" = 700 ] && [ -z "$(find "$dir/ks1.data" ! -uid $user)" ]; }
for create in true mkdir; do
    rm -r "$dir/ks1.data" && $create "$dir/ks1.data"
    check "root restores after '$create DIRECTORY'" offline --restore "$dir/the.backup"
    check "the directory is private to the service" is_handed_over
done
start
check "the service runs on it" e2e_ready
netlab_stop ksd1
chown -R 0:0 "$dir/ks1.data"
chmod 0400 "$dir/lent/node.key"
offline --restore "$dir/the.backup"
check "a refused restore changes no owner" [ "$? $(find "$dir/ks1.data" ! -uid 0)" = '1 ' ]
check "root recovers from data that it has copied" offline --recover --yes
check "the recovered directory is private to the service" is_handed_over
chmod 0440 "$dir/lent/node.key"

# What is closed to ksd is named.
: > "$dir/ksd1.log"
chown 0:0 "$dir/ks1.data/node.id"
chmod 0600 "$dir/ks1.data/node.id"
start
check "with a file of root's in its data directory ksd ends" netlab_wait 20 ends
check "and names the file, its owner and itself" log_has "FILE_DENIED: Cannot access $dir/ks1.data/node.id as nobody: owner root, mode 0600"
check "nothing says that data are damaged" bash -c "! grep -q 'damaged\|STORAGE_FAILED' $dir/ksd1.log"
netlab_stop ksd1
: > "$dir/ksd1.log"
chown $user:$user "$dir/ks1.data/node.id"
chmod 0400 "$dir/lent/node.key"
start
check "without its node key it ends, too" netlab_wait 20 ends
check "and names that" log_has "NODE_KEY_FAILED: The node key $dir/lent/node.key cannot be used: permission denied"
check "and nothing else" [ "$(grep -c '%QUORATE-[0-3]-' "$dir/ksd1.log")" = 1 ]
chmod 0440 "$dir/lent/node.key"
netlab_stop ksd1
start
check "with it all goes on" e2e_ready
e2e_end

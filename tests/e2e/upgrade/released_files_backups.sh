#!/usr/bin/env bash
# ksd restores the recorded backup of every release (tests/vectors/README.md), and serves all its groups at the
# current cluster level.
set -u
. "$(dirname "$0")/../../lib/released_files.sh"
umask 077

# The groups that tests/vectors/recorder adds at each level, and that still exist at the end of the history.
added_groups=([1]="cbc gcm multicast" [2]=follower [3]=modern [4]="open listed crowded" [5]=timed [6]=probed
              [7]="paused long-lived")
groups='' level=0
openssl rand -hex 32 > ppk # The group "modern" requires a PPK, which is not part of a backup.
cat > ksd1.conf <<CONF
node = { listen = "10.1.11.2"; data_dir = "$PWD/ks1.data"; node_key_file = "$PWD/node.key";
         backup_key_file = "$PWD/backup.key"; };
ike = { ppk = ( { id = "ppk-1"; secret_file = "$PWD/ppk"; } ); };
api = { listen = "127.0.0.1"; port = 8480; };
CONF

for commit in 0a90337 c34edbad f5960a88 99b79a41 80276ad2 e5e6998d ca5a5827; do
    groups+=" ${added_groups[++level]}"
    rm -rf ks1.data /dev/shm/quorate-*.mark
    require "$commit: the backup is unpacked" tar -xzf "$root/tests/vectors/$commit.tar.gz" backup backup.key node.key
    require "$commit: it is restored" netlab_in ks1 "$NETLAB_BIN/ksd" -c ksd1.conf --restore backup
    start_server 1
    check "$commit: the server reaches the current level" answers 1 /v1/cluster ".level == $current_level"
    check "$commit: it has all groups" \
        answers 1 /v1/groups "[.groups[].name] | sort == (\"${groups# }\" | split(\" \") | sort)"
    check "$commit: it serves" readiness_is 1 .ready
    netlab_stop ksd1
done
e2e_end

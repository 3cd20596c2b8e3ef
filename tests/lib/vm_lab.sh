#!/usr/bin/env bash
# vm_lab.sh NAME [ARGUMENT...] - runs tests/e2e/api/NAME.sh, which uses mistakes/network.py, in a virtual machine. There, the agents select xfrm.
set -euo pipefail
cd "$(dirname "$0")/../.."
. tests/vm/qemu.sh
name=$1
shift
kernel=build/vm-kernel/6.1/root
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

tests/vm/run.sh --prepare
bash tests/vm/initramfs.sh "$kernel" "$work/init.cpio" "${QUORATE_BUILD:-build/check}"/bin/{ksd,ksctl,gm-agent} \
    /usr/bin/python3 sh env unshare nsenter mount openssl curl

# A second archive adds the test, and the Python modules and libraries that it loads.
mkdir -p "$work"/tree/{suite,etc/quorate,var/lib}
cp -r --parents tests/e2e/api/{mistakes,path_faults}{,.sh} tests/e2e/api/router_procedure.sh tests/interop deploy/{systemd,container/group.conf} \
    docs/cisco/routers.md "$work/tree/suite"
tar -chP "$(/usr/bin/python3 -c 'import os; print(os.path.dirname(os.__file__))')" \
    /usr/lib/python3/dist-packages/{cryptography,_cffi_backend*} /usr/lib/*/ossl-modules | tar -x -C "$work/tree"
find "$work/tree" -name '*.so' -exec ldd {} + | awk '$2 == "=>" { print $3 }' | sort -u | xargs cp -L --parents -t "$work/tree"
echo "mkdir /dev/shm; QUORATE_BIN=/usr/bin /suite/tests/e2e/api/$name.sh --expect-backend xfrm ${*@Q}" > "$work/tree/suite/run.sh"
(cd "$work/tree" && find . | cpio -o -H newc --quiet) >> "$work/init.cpio"

vm_boot "${QUORATE_VM_LIMIT_S:-3000}" "$kernel" "$work/init.cpio" '' -m 2500 | tee "$work/console"
grep -aE '^[0-9]+ passed, 0 failed$' "$work/console"

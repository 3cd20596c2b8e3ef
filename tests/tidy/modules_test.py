"""Plants one fault at a time in a small compiled tree, and expects modules.py to report it."""
import json
import subprocess
import tempfile
import unittest
from pathlib import Path

import modules

KNOWN = "tests/tidy/cycles.txt"
TREE = {
    "tests/tidy/modules.txt": "cluster/state:\ncluster/apply: cluster\ngm-agent:\n",
    KNOWN: "",
    modules.PAGE: "\n## Modules\ncluster/apply --> cluster/state\n",
    "cluster/state/state.h": "void state(void);\nvoid apply(void);\n",
    "cluster/state/state.c": "void state(void) {}\n",
    "cluster/apply/apply.h": "",
    "cluster/apply/apply.c": '#include "cluster/state/state.h"\nvoid apply(void) { state(); }\n',
    "gm-agent/agent.h": "",
}
UPWARD_CALL = '#include "cluster/state/state.h"\nvoid planted(void) { apply(); }\n'


def ring(size):
    return {f"cluster/state/f{i}.c": f"void f{(i + 1) % size}(void);\nvoid f{i}(void) {{ f{(i + 1) % size}(); }}\n" for i in range(size)}


def known_ring(size):
    return {KNOWN: "cycle in cluster/state: " + " ".join(f"f{i}" for i in range(size))}


class ModulesTest(unittest.TestCase):
    def expect(self, changes, *expected):
        with tempfile.TemporaryDirectory() as directory:
            root = Path(directory).resolve()
            for name, text in (TREE | changes).items():
                (root / name).parent.mkdir(parents=True, exist_ok=True)
                (root / name).write_text(text)
            database = [{"directory": str(root), "file": str(root / name), "command": f"cc -I. -o {name}.o -c {name}"}
                        for name in TREE | changes if name.endswith(".c")]
            for entry in database:
                subprocess.run(entry["command"].split(), cwd=root, check=True)
            (root / "compile_commands.json").write_text(json.dumps(database))
            report = modules.check(root, root)
        self.assertEqual(len(report), len(expected), report)
        for text, line in zip(expected, report):
            self.assertIn(text, line)

    def test_an_ordered_tree_passes(self):
        self.expect({})

    def test_an_upward_call_fails_although_a_lower_header_declares_it(self):
        self.expect({"cluster/state/x.c": UPWARD_CALL}, "x.c: not allowed: cluster/state calls apply")

    def test_compat_belongs_to_its_parent(self):
        self.expect({"cluster/state/compat/x.c": UPWARD_CALL}, "cluster/state calls apply")
        self.expect({"cluster/apply/compat/x.c": UPWARD_CALL})

    def test_a_call_to_an_earlier_layer_must_be_allowed(self):
        self.expect({"gm-agent/x.c": "void state(void);\nvoid x(void) { state(); }\n"}, "gm-agent calls state")

    def test_the_list_cannot_allow_an_upward_include(self):
        self.expect({"tests/tidy/modules.txt": "cluster/state: cluster\ncluster/apply: cluster\ngm-agent:\n",
                     "cluster/state/x.h": '  #  include "cluster/apply/apply.h"\n'}, "cluster/state includes cluster/apply/apply.h")

    def test_cycles_must_match_the_record(self):
        self.expect(ring(2), "not allowed: cycle")
        self.expect(ring(3) | known_ring(2), "not allowed: cycle", "no longer true")
        self.expect(known_ring(2), "no longer true")

    def test_the_record_cannot_raise_a_limit(self):
        self.expect(ring(7) | known_ring(7))
        self.expect(ring(8) | known_ring(8), "8 files exceed the limit of 7")

    def test_a_new_directory_must_be_listed(self):
        self.expect({"cluster/other/x.h": ""}, "no module for this file")

    def test_the_page_must_be_true(self):
        page = TREE[modules.PAGE]
        self.expect({modules.PAGE: page + "cluster/state --> cluster/apply\n"}, "cluster/state does not call cluster/apply")

    def test_the_real_list_keeps_these_apart(self):
        real = modules.Modules(Path(__file__).with_name("modules.txt"))
        for directory, headers in {
            "base": "proto/wire/x.h",
            "proto/wire": "proto/ike/x.h",
            "proto/crypto": "proto/gdoi/x.h",
            "proto/group": "proto/wire/gdoi_sa.h",
            "proto/gdoi": "storage/x.h",
            "storage": "cluster/state/x.h",
            "cluster/state": "cluster/keys/x.h cluster/access/x.h cluster/apply/x.h",
            "cluster/log": "cluster/raft/x.h",
            "cluster": "api/mailbox.h",
            "api": "server/core/core.h",
            "server/group": "proto/ike/x.h proto/gdoi/x.h server/gdoi/x.h server/core/core.h api/http/x.h api/route.h",
            "server": "gm-agent/member/x.h tests/lib/test.h",
            "gm-agent/datapath/user": "gm-agent/datapath/xfrm/x.h",
            "gm-agent/show": "gm-agent/daemon/x.h gm-agent/cli/x.h",
            "gm-agent/daemon": "gm-agent/cli/x.h",
            "gm-agent/cli": "server/core/core.h cluster/command/x.h",
            "tools/ksctl": "storage/x.h",
        }.items():
            for header in headers.split():
                self.assertFalse(real.may_include(real.of(directory + "/x.c"), header), (directory, header))


if __name__ == "__main__":
    unittest.main()

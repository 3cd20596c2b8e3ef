"""keys.py ROOT - checks that outside storage/, only the timeline and the apply files of cluster/keys access keys_record.schedules.

A self-test with planted violations runs first.
"""
import pathlib
import re
import sys

MODULE = "cluster/keys/"
MAY_ACCESS_SCHEDULES = re.compile(MODULE + r"(timeline|apply\w*)\.c$")
SCHEDULES = re.compile(r"(\.|->)(schedules|schedule_count)\b|\bstruct tek_schedule\b")
COMMENT = re.compile(r"/\*.*?\*/", re.S)


def schedule_accesses(sources):
    return [f"{path}:{number}: read the TEK's state from cluster/keys/timeline.h instead of schedules"
            for path, code in sources.items() if not MAY_ACCESS_SCHEDULES.match(path)
            for number, line in enumerate(code.split("\n"), 1) if SCHEDULES.search(line)]


def check(texts):
    sources = {path: COMMENT.sub(lambda match: "\n" * match[0].count("\n"), text) for path, text in texts.items()}
    return schedule_accesses(sources)


def self_test():
    clean = {
        MODULE + "timeline.c": "int low(void)\n{\n    return keys->schedules[0].delete_early; /* high() */\n}\n",
        MODULE + "schedule.c": "int middle(int a,\n           int b)\n{\n    return low();\n}\n",
        MODULE + "apply_push.c": "int high(void)\n{\n    return middle(0, keys->schedule_count);\n}\n",
        "server/metrics.c": "int n = schedules;\n",
    }
    assert check(clean) == [], check(clean)
    for path, line, report in [
        (MODULE + "schedule.c", "int n = group->keys.schedules[i].delete_early;", MODULE + "schedule.c:6:"),
        ("api/view.c", "const void *all = keys.schedules;", "api/view.c:1:"),
        ("cluster/apply/ks_load.c", "int n = row->schedule_count;", "cluster/apply/ks_load.c:1:"),
    ]:
        found = check({**clean, path: clean.get(path, "") + line})
        assert len(found) == 1 and found[0].startswith(report), (line, found)


def main():
    self_test()
    root = pathlib.Path(sys.argv[1])
    found = check({path.relative_to(root).as_posix(): path.read_text(encoding="utf-8")
                   for layer in ("cluster", "api", "server", "tools") for path in root.glob(layer + "/**/*.[ch]")})
    print("\n".join(found) or "keys: the TEK schedules are private to the timeline and apply")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())

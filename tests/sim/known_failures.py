#!/usr/bin/env python3
"""Run each seed of a simulator in its own process, and fail unless known-failures.toml describes every failure.

usage: known_failures.py SIMULATOR [OPTION...] --seeds FIRST..LAST
"""
import re
import subprocess
import sys
import tomllib
from pathlib import Path

KNOWN_FAILURES = Path(__file__).resolve().with_name('known-failures.toml')


def find_known_failure(simulator, output):
    """Return the name of the entry that describes a simulator's failure, or None. No entry can match a run with "changed: none"."""
    changed = re.search(r'; changed: (?!none$)(.*)', output, re.MULTILINE)
    for name, entry in tomllib.loads(KNOWN_FAILURES.read_text()).items():
        if (changed and re.fullmatch(entry['simulator'], simulator) and re.search(entry['message'], output) and
                entry['settings'] and set(entry['settings']) <= set(changed[1].split(', '))):
            return name
    return None


def main():
    program, *options, _, seeds = sys.argv[1:]
    first, last = map(int, seeds.split('..'))
    failed = 0
    for seed in range(first, last + 1):
        run = subprocess.run([program, *options, '--seed', str(seed)], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace')
        if run.returncode == 0:
            continue
        name = find_known_failure(' '.join([Path(program).name, *options]), run.stdout)
        print(f'KNOWN {name}: seed {seed}' if name else f'FAIL seed {seed}\n{run.stdout}')
        failed += name is None
    print(f'{last - first + 1} seeds: {failed} failed')
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())

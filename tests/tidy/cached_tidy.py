#!/usr/bin/env python3
"""Runs clang-tidy on every file of a compilation database, except those that have passed with the same inputs. Run it in the root of the tree.

The inputs are clang-tidy's build and configuration, the compile command, and the text of the source and all its headers.
Preprocessed text would not do: it lacks comments and macro definitions, which some checks read. Findings are never cached.
"""
import argparse
import functools
import hashlib
import json
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

BATCH_MAX = 40  # Starting clang costs as much as parsing a file.
UNUSED_DAYS_MAX = 30
CACHE = Path(os.environ['QUORATE_CACHE']) / 'clang-tidy'
TIDY = Path(shutil.which('clang-tidy-22') or sys.exit('clang-tidy-22 is missing; run deploy/install-deps')).resolve()


@functools.cache
def digest(path):
    return hashlib.sha256(Path(path).read_bytes()).hexdigest()


def dependencies(database):
    """Maps each source to the files that it reads. A source that cannot be preprocessed is left out, and clang-tidy then says why."""
    rules = subprocess.run([TIDY.with_name('clang-scan-deps'), '-compilation-database', database], capture_output=True, text=True).stdout
    rules = rules.replace('\\\n', ' ').replace('\\ ', '\0').replace('\\#', '#').replace('$$', '$')
    lists = ([name.replace('\0', ' ') for name in rule.split()[1:]] for rule in rules.splitlines())
    return {names[0]: names for names in lists}


def stamps(database, config, reported):
    """Maps each source to the file whose existence shows that it has passed."""
    read = dependencies(database)
    result = {}
    for entry in json.loads(database.read_text()):
        if entry['file'] in read:
            texts = [(name, digest(name), not reported or os.path.relpath(name) in reported) for name in read[entry['file']]]
            inputs = json.dumps([digest(TIDY), digest(__file__), config, entry, texts]).replace(os.getcwd(), '')
            result[entry['file']] = CACHE / hashlib.sha256(inputs.encode()).hexdigest()
    return result


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('database', type=Path, help='a compile_commands.json with one entry per file')
    parser.add_argument('config', help="clang-tidy's configuration, as text")
    parser.add_argument('reported', nargs='*', help='report findings only in these files')
    options = parser.parse_args()
    command = [TIDY, '--quiet', '-p', options.database.parent, f'--config={options.config}',
               '--line-filter=' + json.dumps([{'name': name} for name in set(options.reported)], separators=',:')]
    sources = [entry['file'] for entry in json.loads(options.database.read_text())]
    before = stamps(options.database, options.config, set(options.reported))
    passed = {source for source, stamp in before.items() if stamp.exists()}
    changed = [source for source in sources if source not in passed]

    def analyse(batch):
        result = subprocess.run([*command, *batch], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace')
        if result.returncode == 0:
            passed.update(batch)
        else:
            print(*(line for line in result.stdout.splitlines() if not line.endswith(' generated.')), sep='\n')

    # The static analyzer keeps state between files, and then reports every va_list as uninitialized.
    size = 1 if 'clang-analyzer' in options.config else BATCH_MAX
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(analyse, (changed[at:at + size] for at in range(0, len(changed), size))))

    digest.cache_clear()  # A file may have been edited during the analysis.
    after = stamps(options.database, options.config, set(options.reported)) if changed else before
    CACHE.mkdir(parents=True, exist_ok=True)
    for source, stamp in before.items():
        if source in passed and after.get(source) == stamp:
            stamp.touch()
    subprocess.run(['find', CACHE, '-ignore_readdir_race', '-type', 'f', '-mtime', f'+{UNUSED_DAYS_MAX}', '-delete'])
    print(f'clang-tidy: analysed {len(changed)} of {len(sources)} files')
    return len(passed) != len(sources)


if __name__ == '__main__':
    sys.exit(main())

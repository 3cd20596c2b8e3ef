#!/usr/bin/env python3
"""Runs the mutation test. See "Run the mutation test" in CONTRIBUTING.md."""
import argparse
import collections
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading

import mutants
import scope

HERE = pathlib.Path(__file__).resolve().parent
TIMEOUT_S = 300
THREADS = 6  # Real-time tests mostly wait, so several run at once.
VERDICTS = ('unit', 'oracle', 'equivalent', 'survived')

# One unit test, or one seed of an oracle. The suite is its name in ctest.
Test = collections.namedtuple('Test', 'name suite command')


def find_mutants(root):
    """Returns the mutants' names by area, and the instrumented sources by path."""
    areas, by_path = collections.defaultdict(list), collections.defaultdict(list)
    for area, patterns in scope.SOURCES.items():
        for pattern, _, functions in (entry.partition(':') for entry in patterns):
            for file in sorted(root.glob(pattern)):
                path = str(file.relative_to(root))
                found = [m for m in mutants.find(path, file.read_text()) if re.search(functions, m.function)]
                by_path[path] += found
                areas[area] += [m.name for m in found]
    for area, path, title, condition, replacement in scope.PLANTED:
        name = f'{path} planted: {title}'
        planted = mutants.plant(name, (root / path).read_text(), condition, replacement)
        if planted is None:
            print(f'warning: the condition of "{name}" has changed; update scope.py', file=sys.stderr)
            continue
        by_path[path].append(planted)
        areas[f'{area} (planted)'].append(name)
    return areas, {path: mutants.instrument((root / path).read_text(), found) for path, found in by_path.items()}


def copy_tree(root, work, instrumented):
    """Writes only the files that have changed, so that the next build is incremental."""
    listed = subprocess.check_output(['git', 'ls-files', '-co', '--exclude-standard'], cwd=root, text=True).splitlines()
    files = {path: root / path for path in listed if (root / path).is_file()}
    files['tests/mutation/mutation.h'] = HERE / 'mutation.h'
    manifest = work / 'files.json'
    for path in set(load(manifest)) - set(files):
        (work / path).unlink(missing_ok=True)
    for path, file in files.items():
        content, copy = instrumented[path].encode() if path in instrumented else file.read_bytes(), work / path
        if not copy.exists() or copy.read_bytes() != content:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
            copy.chmod(file.stat().st_mode)
    manifest.write_text(json.dumps(list(files)))


def build_tests(options):
    """Builds the tests in scope and yields them. The oracles run the seeds that CI runs."""
    build = options.work / 'build' / 'mutants'
    preset = [] if (build / 'build.ninja').exists() else ['--preset', 'check']
    subprocess.run(['cmake', *preset, '-B', build], cwd=options.work, check=True, stdout=subprocess.DEVNULL)
    listing = re.findall(r'^add_test\(\W*([\w-]+)\S* (.*)\)$', (build / 'tests/CTestTestfile.cmake').read_text(), re.M)
    suites = {name: re.findall(r'"(.*?)"', command.partition('"--"')[2]) for name, command in listing
              if re.match('|'.join(scope.TESTS.values()), name) and re.search(options.tests, name)}
    if not suites:
        raise SystemExit('No test in scope matches --tests.')
    targets = {os.path.basename(command[0]) for command in suites.values()}
    subprocess.run(['ninja', '--quiet', '-C', build, f'-j{options.jobs}', *targets], check=True)
    for suite, command in suites.items():
        if command[-2:-1] != ['--seeds']:
            yield Test(suite, suite, command)
            continue
        first, last = map(int, command[-1].split('..'))
        yield from (Test(f'{suite}:{seed}', suite, [*command[:-2], '--seed', str(seed)]) for seed in range(first, last + 1))


def load(path):
    return json.loads(path.read_text()) if path.exists() else {}


def is_oracle(test):
    return test.suite.startswith('sim_product')


def is_real_time(test):
    return re.search(scope.REAL_TIME, test.suite)


class Runner:
    def __init__(self, options, tests):
        self.options, self.tests = options, tests
        self.cores, self.lock = threading.Semaphore(options.jobs), threading.Lock()
        self.test_locks = {test.name: threading.Lock() for test in tests}
        self.baselines = {}
        self.killers = load(options.work / 'killers.json')

    def execute(self, test, **environment):
        """Returns whether the test passed, and its CPU time."""
        slot = contextlib.nullcontext() if is_real_time(test) else self.cores
        if is_real_time(test):
            environment['CMOCKA_TEST_ABORT'] = '1'  # Each further case could wait for its own deadline.
        with slot, tempfile.TemporaryDirectory() as directory:
            process = subprocess.Popen(['timeout', '-sKILL', str(TIMEOUT_S), *test.command], cwd=directory, start_new_session=True,
                                       env={**os.environ, **environment}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            _, process.returncode, usage = os.wait4(process.pid, 0)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)  # A failed test may leave children.
        return process.returncode == 0, usage.ru_utime + usage.ru_stime

    def baseline(self, test):
        """Runs a test without a mutant, once per build. Returns its CPU time and the keys of the mutants that it reaches."""
        path = self.options.work / 'baselines' / test.name
        with self.test_locks[test.name]:
            if test.name not in self.baselines:
                if not path.exists() or path.stat().st_mtime < os.path.getmtime(test.command[0]):
                    self.record_baseline(test, path)
                seconds, keys = load(path) or (0, [])
                self.baselines[test.name] = seconds, set(keys)
        return self.baselines[test.name]

    def record_baseline(self, test, path):
        path.parent.mkdir(exist_ok=True)
        path.unlink(missing_ok=True)
        with tempfile.NamedTemporaryFile('r') as log:
            for _ in range(2):
                passed, seconds = self.execute(test, QUORATE_MUTANT_LOG=log.name)
                if passed:
                    path.write_text(json.dumps([seconds, sorted(set(log.read().split()))]))
                    return
        print(f'warning: {test.name} fails without a mutant and is not used', flush=True)

    def kills(self, test, key):
        """A failure counts only if it repeats. A real-time test must also pass without the mutant in between."""
        if self.execute(test, QUORATE_MUTANT=key)[0]:
            return False
        if is_real_time(test) and not self.execute(test)[0]:
            return False
        return not self.execute(test, QUORATE_MUTANT=key)[0]

    def candidates(self, area, name):
        """Yields the tests that reach a mutant: its last killer, quick unit tests, a seed of each scenario in turn, real-time tests."""
        def reaching(tests):
            return sorted((t for t in tests if mutants.key_of(name) in self.baseline(t)[1]), key=lambda t: self.baseline(t)[0])
        tests = [t for t in self.tests if re.match(scope.TESTS[area.split()[0]], t.suite)]
        yield from reaching(t for t in tests if t.name == self.killers.get(name))
        yield from reaching(t for t in tests if not is_oracle(t) and not is_real_time(t))
        turns, seeds = collections.Counter(), []
        for test in reaching(filter(is_oracle, tests)):
            turns[test.suite] += 1
            seeds.append((turns[test.suite], len(seeds), test))
        yield from (test for _, _, test in sorted(seeds)[:self.options.max_seeds])
        yield from reaching(filter(is_real_time, tests))

    def judge(self, area, name):
        """Returns the verdict on a mutant, with its evidence."""
        runs = 0
        for runs, test in enumerate(self.candidates(area, name), 1):
            if self.kills(test, mutants.key_of(name)):
                with self.lock:
                    self.killers[name] = test.name
                    (self.options.work / 'killers.json').write_text(json.dumps(self.killers, indent=1))
                return 'oracle' if is_oracle(test) else 'unit', test.name
        return 'survived', f'{runs} runs'


def read_names(path, areas):
    """Reads one mutant name per line, ignoring comments and indented lines."""
    names = set(re.findall(r'^[^#\s].*', path.read_text(), re.M))
    for name in sorted(names.difference(*areas.values())):
        print(f'warning: {path.name} names a mutant that no longer exists: {name}', file=sys.stderr)
    return names


def choose(options, areas):
    listed = read_names(options.names, areas) if options.names else None
    for area, names in areas.items():
        ranked = sorted((name for name in names if re.search(options.only, name)), key=lambda name: mutants.key_of(f'{options.seed} {name}'))
        yield from ((area, name) for name in (ranked[:options.count] if listed is None else filter(listed.__contains__, ranked)))


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--seed', type=int, default=1, help='selects the sample (default: 1)')
    parser.add_argument('--count', type=int, default=40, help='mutants per area (default: 40)')
    parser.add_argument('--only', default='', metavar='REGEX', help='sample only mutants whose names match')
    parser.add_argument('--names', type=pathlib.Path, metavar='FILE', help='run the mutants in this file instead of a sample')
    parser.add_argument('--list', action='store_true', help='print the names of the sample and exit')
    parser.add_argument('--tests', default='', metavar='REGEX', help='run only tests whose names match')
    parser.add_argument('--max-seeds', type=int, help='oracle seeds per mutant (default: all that reach it)')
    parser.add_argument('--jobs', type=int, default=os.cpu_count(), help='CPU-bound processes (default: one per core)')
    parser.add_argument('--source', type=pathlib.Path, default=HERE.parents[1], help='the checkout to test (default: this one)')
    parser.add_argument('--work', type=lambda text: pathlib.Path(text).resolve(), default=HERE.parents[1] / 'build/mutation',
                        help='the directory of the instrumented copy (default: build/mutation)')
    options = parser.parse_args()
    if (options.work / '.git').exists():
        parser.error('--work is a checkout, and its files would be overwritten')
    return options


def main():
    options = parse_options()
    areas, instrumented = find_mutants(options.source)
    sample = list(choose(options, areas))
    if not sample:
        raise SystemExit('No mutant matches the options.')
    if options.list:
        print('\n'.join(name for _, name in sample))
        return 0
    equivalent = read_names(HERE / 'equivalent.txt', areas)
    copy_tree(options.source, options.work, instrumented)
    runner = Runner(options, list(build_tests(options)))

    def report(area, name):
        verdict, evidence = ('equivalent', 'equivalent.txt') if name in equivalent else runner.judge(area, name)
        print(f'{verdict}\t{mutants.key_of(name)}\t{name}\t{evidence}\n', end='', flush=True)
        return area, verdict

    with concurrent.futures.ThreadPoolExecutor(max(THREADS, options.jobs)) as pool:
        totals = collections.Counter(pool.map(report, *zip(*sample)))
    print(' ' * 22 + ''.join(f'{title:>12}' for title in ('possible', *VERDICTS)))
    for area, names in areas.items():
        print(f'{area:22}{len(names):12}' + ''.join(f'{totals[area, verdict]:12}' for verdict in VERDICTS))
    return int(any(verdict == 'survived' for _, verdict in totals))


if __name__ == '__main__':
    raise SystemExit(main())

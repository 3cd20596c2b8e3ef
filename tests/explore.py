#!/usr/bin/env python3
"""Search for faults on all cores, with random seeds for every simulator and with every fuzzer.

The simulators must have been built in build/check; "tests/run explore MINUTES" does that first. The simulators share
half of the time, and the fuzzers the other half. The logs of failures are kept in build/explore. A failure that
tests/sim/known-failures.toml describes is reported separately, and does not fail the run.
"""
import argparse
import asyncio
import collections
import contextlib
import math
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from sim.known_failures import find_known_failure

PROGRAMS = 'build/check/tests'
LOGS = 'build/explore'
SEEDS = range(10**8, 2**32)  # The tests' fixed seeds are lower.
HANG_S = 300
TURNS_MIN = 4  # Each share is divided into turns, so that an overrun does not starve the last search.
TURN_S_MAX = 60

PRODUCT_MODES = ('', ' --edits', ' --wan', ' --gikev2', ' --revocation', ' --operator', ' --power-cuts', ' --power-cuts --gikev2', ' --one-cluster',
                 ' --outage', ' --paths', ' --conversion')
# Each simulator, and the command that runs one seed.
SIMULATORS = {
    **{f'sim_fast{mode}': '{program} --seed {seed}' for mode in PRODUCT_MODES},
    'keys_sim': '{program} --seed {seed}',
    'upstream_sim': '{program} --seed {seed}',
    'rollback_sim': '{program} --seeds {seed}..{seed}',
    'sim_cluster_bootstrap_sim_test': '{program} {seed}',
    'sim_cluster_raft_sim_test': '{program} --seed {seed} --count 1',
    'sim_proto_election_sim_test': 'env ELECTION_SEED={seed} {program}',
    'sim_proto_gdoi_sim_test': '{program} --seed {seed}',
    'sim_proto_main_mode_sim_test': '{program} --seed {seed}',
    'sim_server_announce_sim_test': 'env ANNOUNCE_SEED={seed} {program}',
}


async def run(command, timeout_s):
    """Return why the command failed (or None) and its output. None of its processes outlives the call."""
    with tempfile.TemporaryFile('w+', dir=LOGS, errors='replace') as log:
        process = await asyncio.create_subprocess_exec(*command.split(), stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        try:
            async with asyncio.timeout(timeout_s):
                status = await process.wait()
            error = None if status == 0 else f'exit status {status}' if status > 0 else signal.strsignal(-status)
        except TimeoutError:
            error = f'still running after {timeout_s} s'
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()
        log.seek(0)
        return error, log.read()


class Search:
    """A simulator or fuzzer. After failures_max failures, its remaining time goes to the others."""

    def __init__(self, name, share):
        self.name, self.share = name, share
        self.spent_s = self.count = 0
        self.failures = []
        self.known = collections.defaultdict(list)  # The commands that repeat each known failure.

    def is_active(self):
        return len(self.failures) < self.failures_max

    def fail(self, error, output, command):
        with tempfile.NamedTemporaryFile('w', dir=LOGS, prefix=self.name.replace(' ', '') + '.', suffix='.log', delete=False) as log:
            log.write(f'$ {command}\n{output}')
        detail = re.search(r'^(seed \d|SUMMARY: ).*', output, re.MULTILINE)
        if detail:
            error += f': {detail[0]}'
        self.failures.append(f'FAIL {self.name}: {error}\n  repeat: {command}\n  log:    {os.path.relpath(log.name)}')
        print(self.failures[-1], flush=True)


class Simulator(Search):
    unit, failures_max = 'seeds', 10

    async def run_turn(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end and self.is_active():
            # Each seed has its own process, so the seed of a crash or hang is known too.
            command = SIMULATORS[self.name].format(program=f'{PROGRAMS}/{self.name}', seed=random.choice(SEEDS))
            error, output = await run(command, HANG_S)
            self.count += 1
            if error and (name := find_known_failure(self.name, output)):
                self.known[name].append(command)
            elif error:
                self.fail(error, output, command)


class Fuzzer(Search):
    unit, failures_max = 'runs', 1  # It would find the same fault again.

    async def run_turn(self, seconds):
        command = f'tests/fuzz/search.sh {seconds} {self.name.removeprefix("fuzz_")}'
        error, output = await run(command, seconds + HANG_S)
        runs = re.search(r'stat::number_of_executed_units: (\d+)', output)
        self.count += int(runs[1]) if runs else 0
        if error:
            finding = re.search(r'Test unit written to (\S+/(crash|leak|oom|timeout)-\w+)', output)
            self.fail(error, output, f'build/fuzz/tests/{self.name} -timeout=60 {finding[1]}' if finding else command)


async def work(searches, turn_s, deadline):
    while (left_s := deadline - time.monotonic()) > 0 and (active := [s for s in searches if s.is_active()]):
        search = min(active, key=lambda s: s.spent_s / s.share)
        seconds = math.ceil(min(turn_s, left_s))
        started = time.monotonic()
        search.spent_s += seconds  # Charged in advance, so that the other workers choose other searches.
        try:
            await search.run_turn(seconds)
        finally:
            search.spent_s += time.monotonic() - started - seconds


async def explore(searches, seconds, cores):
    """Return False if a signal ended the exploration early."""
    turn_s = min(TURN_S_MAX, seconds * cores * min(s.share for s in searches) / TURNS_MIN)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, asyncio.current_task().cancel)
    try:
        async with asyncio.TaskGroup() as workers:
            for _ in range(cores):
                workers.create_task(work(searches, turn_s, time.monotonic() + seconds))
    except asyncio.CancelledError:
        return False
    return True


def report(searches, commit):
    """Print the results, and return the number of searches that failed."""
    results = ['FAIL' if s.failures else 'pass' if s.count else 'not run' for s in searches]
    for result, search in zip(results, searches):
        print(f'{result:8}{search.name:32}{search.count:12,} {search.unit:5}{search.spent_s:7.0f} s')
    for search in searches:
        for name, commands in search.known.items():
            print(f'KNOWN {name}: {len(commands)} of {search.count:,} seeds\n  repeat: {commands[0]}')
    if 'FAIL' in results:
        print(f'Failures at commit {commit}:', *(failure for s in searches for failure in s.failures), sep='\n')
    if 'not run' in results:
        print(f'{results.count("not run")} not run for lack of time')
    print(f'{results.count("pass")} passed, {results.count("FAIL")} failed')
    return results.count('FAIL')


def parse_minutes(text):
    with contextlib.suppress(ValueError):
        if 0 < float(text) < math.inf:
            return float(text)
    raise argparse.ArgumentTypeError(f'expected a positive number, not {text!r}')


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('minutes', metavar='MINUTES', type=parse_minutes, help='how long to search, excluding the build')
    minutes = parser.parse_args().minutes
    os.chdir(Path(__file__).resolve().parent.parent)
    for name in SIMULATORS:
        if not (program := Path(PROGRAMS, name.split()[0])).exists():
            sys.exit(f'explore: {program} is not built; use "tests/run explore {minutes:g}"')
    commit = subprocess.getoutput('git describe --always --dirty 2> /dev/null') or 'unknown'
    print('Building the fuzz targets', flush=True)
    build = subprocess.run('tests/fuzz/build.sh', stdout=subprocess.PIPE, text=True)
    if build.returncode != 0:
        sys.exit('explore: cannot build the fuzz targets')
    targets = build.stdout.split()
    searches = [Simulator(name, 0.5 / len(SIMULATORS)) for name in SIMULATORS] + [Fuzzer(f'fuzz_{name}', 0.5 / len(targets)) for name in targets]
    cores = len(os.sched_getaffinity(0))
    os.makedirs(LOGS, exist_ok=True)
    print(f'Exploring commit {commit} for {minutes:g} min on {cores} cores', flush=True)
    finished = asyncio.run(explore(random.sample(searches, len(searches)), minutes * 60, cores))
    if not finished:
        print('Interrupted')
    return 1 if report(searches, commit) else 0 if finished else 130


if __name__ == '__main__':
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)

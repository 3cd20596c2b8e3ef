#!/usr/bin/env python3
"""unity_build.py BUILD_DIR TARGET... - builds programs from scratch with little CPU time. Run it in the root of a configured source tree.

At -O0 the compiler spends most of its time on headers, so sources are compiled in batches that read each header once
(a unity build). The sources were not written for that: two files go into one batch only if their file-scope names
cannot collide. A batch that fails anyway is split in half.
"""
import functools
import os
import re
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path.cwd()
BUILD = ROOT / sys.argv[1]
BATCH_MAX = 40
COMPILATION = re.compile(r'(.*) -MD -MT \S+ -MF \S+ -o (\S+) -c (.+)')
COMMENT_OR_STRING = re.compile(r'/\*.*?\*/|"(?:\\.|[^"\\\n])*"', re.S)
DEFINITIONS = [re.compile(pattern, re.M) for pattern in (
    r'^(?:static|constexpr|typedef|extern|})[^=(;{]*?(\w+)\s*[=(;\[,]',  # variables, functions and types
    r'^\w[^=(;{\n]*?(\w+)\(',                                  # functions
    r'^typedef[^;(]*\(\*(\w+)\)',
    r'^(?:static |const )*(?:struct|union|enum) (\w+)(?: : \w+)? {',
    r'^#\s*define (\w+)')]
ENUM_BODY = re.compile(r'^enum[^{;(]*{([^}]*)}', re.M)


@functools.cache
def scan(path):
    """Returns the file-scope names of a file, each with the file that declares it, including those of its headers."""
    text = path.read_text(errors='replace')
    code = COMMENT_OR_STRING.sub('', text)
    names = {name for pattern in DEFINITIONS for name in pattern.findall(code)}
    names |= {name for body in ENUM_BODY.findall(code) for name in re.findall(r'(?:^|,)\s*(\w+)', body)}
    declared = {}
    for header in re.findall(r'^#include "(.*\.h)"', text, re.M):
        if (ROOT / header).exists():
            declared |= scan(ROOT / header)
    return dict.fromkeys(names, path) | declared


def batches(sources):
    result = []
    for source in sources:
        names = scan(source)
        for files, taken in result:
            if len(files) < BATCH_MAX and all(taken.get(name, path) == path for name, path in names.items()):
                files.append(source)
                taken.update(names)
                break
        else:
            result.append(([source], dict(names)))
    return [files for files, _ in result]


def compile_batch(compiler, sources, objects):
    """Compiles into the object file of the first source. Returns the object files that are no longer needed."""
    output = BUILD / objects[sources[0]]
    output.parent.mkdir(parents=True, exist_ok=True)
    batch = output.with_suffix('.unity.c')  # ccache needs a file, and relative paths to share objects between clones.
    batch.write_text(''.join(f'#include "{os.path.relpath(source, ROOT)}"\n' for source in sources))
    result = subprocess.run([*shlex.split(compiler), '-w', '-pipe', '-Wfatal-errors', '-iquote', ROOT, '-o', output, '-c', batch],
                            text=True, capture_output=True)
    if result.returncode == 0:
        return [objects[source] for source in sources[1:]]
    if len(sources) == 1:
        sys.exit(result.stderr)
    half = len(sources) // 2
    return compile_batch(compiler, sources[:half], objects) + compile_batch(compiler, sources[half:], objects)


def main():
    targets, links = {}, []
    for command in subprocess.check_output(['ninja', '-t', 'commands', *sys.argv[2:]], cwd=BUILD, text=True).splitlines():
        if match := COMPILATION.fullmatch(command):
            compiler, output, source = match.groups()
            # Test sources stay separate: the test library contains a main() that the linker must be able to leave out.
            target = output if output.startswith('tests/') else output.split('.dir/')[0]
            targets.setdefault((target, compiler), {})[Path(shlex.split(source)[0])] = output
        elif '.c.o ' in command:
            links.append(command)
        else:  # It generates a source file.
            subprocess.run(command, shell=True, cwd=BUILD, check=True)
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        jobs = [pool.submit(compile_batch, compiler, batch, objects)
                for (_, compiler), objects in targets.items() for batch in batches(objects)]
        merged = {output for job in jobs for output in job.result()}
    for command in links:
        subprocess.run(' '.join(word for word in command.split(' ') if word not in merged), shell=True, cwd=BUILD, check=True)


if __name__ == '__main__':
    main()

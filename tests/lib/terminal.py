"""terminal.py STREAMS ANSWER COMMAND... - runs a command with the named streams (in,out,err or none) on a pseudo-terminal.

Types ANSWER at each prompt, prints the screen, and exits with the command's status.
"""
import contextlib
import os
import subprocess
import sys

terminals, answer, *command = sys.argv[1:]
master, slave = os.openpty()
child = subprocess.Popen(command, **{f"std{name}": slave for name in terminals.split(",") if name != "none"})
os.close(slave)
screen = b""
with contextlib.suppress(OSError):
    while data := os.read(master, 4096):
        screen += data
        if screen.endswith(b"[y/N] "):
            os.write(master, {"enter": b"\n", "eof": b"\x04"}.get(answer, answer.encode() + b"\n"))
sys.stdout.buffer.write(screen)
sys.exit(child.wait())

"""Runs a command on a pseudo-terminal that relays this process's input and output.

The terminal closes at the end of the input. The last line of output is the command's exit status.
"""
import os
import pty
import select
import sys

pid, terminal = pty.fork()
if pid == 0:
    os.execvp(sys.argv[1], sys.argv[1:])
try:
    while True:
        source = select.select([terminal, 0], [], [])[0][0]
        data = os.read(source, 4096)
        if not data:
            break
        os.write(1 if source == terminal else terminal, data)
except OSError:
    pass  # Linux reports EIO once no process has the terminal open.
os.close(terminal)
print(f"\nexit status {os.waitstatus_to_exitcode(os.wait()[1])}")

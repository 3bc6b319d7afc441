"""Simulates a user at a terminal, who pastes into a shell and reads the output."""

import os
import pty
import re
import select
import time

from harness import patient, spawn
from processes import run_to_end

PROMPT = "ready> "
# bash's output between the echo of a line and the command's output.
_BEGINNING = b"\x1b[?2004l"
# Control sequences to remove: colours, cursor movements, modes.
_CONTROL = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|\r")


def at_terminal(command, answer):
    """Returns the exit code and the output of a command whose user types this answer."""
    keyboard, inner = pty.openpty()
    os.write(keyboard, f"{answer}\n".encode())
    done = run_to_end(list(map(str, command)), stdin=inner, capture_output=True, text=True, timeout=patient(30))
    os.close(inner)
    os.close(keyboard)
    return done.returncode, done.stdout + done.stderr


class Terminal:
    def __init__(self, space, command):
        """`command` starts an interactive bash with the prompt `PROMPT`."""
        self._terminal, inner = pty.openpty()
        self.process = spawn(
            ["setsid", "--ctty", "--wait", *command], space / "terminal.log", stdin=inner, stdout=inner)
        os.close(inner)
        self._log = space / "terminal.log"
        self._until_prompt("the shell's first prompt", 30)

    def paste(self, text, seconds=60, until=PROMPT):
        """Pastes the whole text at once, like text from a web page, and presses Enter. Returns the output until the shell is
        ready again, or until a command prints `until`."""
        os.write(self._terminal, b"\x1b[200~" + text.encode() + b"\x1b[201~\n")
        return self._until_prompt(f"the end of: {text.strip().splitlines()[-1]}", seconds, _BEGINNING, until)

    def press(self, keys, seconds=60):
        """Types into a running command, and returns the output until the shell is ready again."""
        os.write(self._terminal, keys.encode())
        return self._until_prompt(f"the end after the keys {keys!r}", seconds)

    def _until_prompt(self, what, seconds, after=b"", prompt=PROMPT):
        """The output between `after` and the prompt."""
        seconds = patient(seconds)
        end, output = time.monotonic() + seconds, b""
        while True:
            _, _, rest = output.partition(after) if after else (b"", b"", output)
            text = _CONTROL.sub("", rest.decode(errors="replace"))
            if prompt in text:
                return text.rsplit(prompt, 1)[0]
            if not select.select([self._terminal], [], [], max(0, end - time.monotonic()))[0]:
                raise AssertionError(f"{what} did not come within {seconds:g} s; it printed:\n{text[-2000:]}")
            try:
                output += os.read(self._terminal, 65_536)
            except OSError:
                raise AssertionError(f"the shell has ended; it printed:\n{text[-2000:]}{self._log.read_text()}") from None

    def stop(self):
        """Ends the shell with all processes that it has started."""
        self.process.kill()
        self.process.wait()
        os.close(self._terminal)

"""Makes the modules of Tests/Harness importable (import it before them), and defines how these programs end."""

import os
import signal
import sys
import traceback
from pathlib import Path

sys.dont_write_bytecode = True
_folder = str(Path(__file__).resolve().parents[1] / "Harness")
if _folder not in sys.path:
    sys.path.append(_folder)

ENDING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
# The time in which an interrupted program may stop its processes and remove its folders. Then the kernel ends all of them.
CLEANING_SECONDS = 20 * int(float(os.environ.get("TEST_PATIENCE", "1")))
_spaces = []


def workspace():
    """Returns a Workspace that is closed when the program is interrupted."""
    from harness import Workspace
    _spaces.append(Workspace())
    return _spaces[-1]


def leave(code):
    """Ends the process even if a connection's poller is still running."""
    if "etcd_client" in sys.modules:
        sys.modules["etcd_client"]._folder.cleanup()
    sys.stdout.flush()
    os._exit(code)


class Interrupted(KeyboardInterrupt):
    """`args`: the signal's number."""


def _interrupt(number, frame):
    # Ignore further signals during the cleanup.
    for other in ENDING:
        signal.signal(other, signal.SIG_IGN)
    raise Interrupted(number)


def run_program(main):
    """Runs a program of this folder. If it is interrupted, it leaves no process, network namespace or folder behind."""
    for number in ENDING:
        # nohup, and shells for background commands, set a signal to be ignored.
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, _interrupt)
    try:
        main()
    except Interrupted as interruption:
        signal.alarm(CLEANING_SECONDS)
        print("interrupted", file=sys.stderr, flush=True)
        for space in reversed(_spaces):
            try:
                space.close()
            except Exception:
                traceback.print_exc()
        leave(128 + interruption.args[0])

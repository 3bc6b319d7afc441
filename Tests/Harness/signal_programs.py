"""Two small programs for tests of signals. They report in files of the working directory, and end at the test's word.

    signal_programs.py tool NAME         notes each signal that it does not ignore, and works until the file `finish` exists
    signal_programs.py shell COMMAND…    starts a job in a process group of its own, as an interactive shell does
"""

import os
import signal
import sys

NOTED = {signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1}
POLL_SECONDS = 0.05


def note(name, text):
    with open(name, "a") as file:
        file.write(f"{text}\n")


def tool(name):
    awaited = {number for number in NOTED if signal.getsignal(number) != signal.SIG_IGN}
    signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
    note(f"{name}.pid", os.getpid())
    while os.path.exists(f"{name}.pid") and not os.path.exists("finish"):
        arrival = signal.sigtimedwait(awaited, POLL_SECONDS)
        if arrival:
            note(f"{name}.signals", signal.Signals(arrival.si_signo).name)
    note(f"{name}.finished", "yes")


def shell(*command):
    job = os.fork()
    if job == 0:
        os.setpgid(0, 0)
        signal.signal(signal.SIGTTOU, signal.SIG_IGN)
        if os.isatty(0):
            os.tcsetpgrp(0, os.getpid())
        note("job.pid", os.getpid())
        os.execvp("env", ["env", "--default-signal", *command])
    code = os.waitstatus_to_exitcode(os.waitpid(job, 0)[1])
    note("status", code if code >= 0 else signal.Signals(-code).name)
    # The end of a session's first process would hang up its terminal.
    signal.pause()


if __name__ == "__main__":
    {"tool": tool, "shell": shell}[sys.argv[1]](*sys.argv[2:])

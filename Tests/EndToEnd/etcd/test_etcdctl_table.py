"""Compares the same command lines of etcdctl 3.4 on Debian's etcd and on Leasehold: every subcommand and every option in
etcdctl's own help. Both transcripts must be equal, except for the deviations in the table, which have reasons.

ETCDCTL_TRANSCRIPTS=FOLDER stores both transcripts of each script there."""

import concurrent.futures
import difflib
import os
import re
import unittest

import etcdctl_help
from etcdctl_auth_table import AUTH_SCRIPTS
from etcdctl_session import FORMATS_OPTION, Session, command_lines
from etcdctl_sides import PROGRAMS, ElectionError, Side
from etcdctl_table import FORMATS, SCRIPTS
from harness import PKI, Workspace, only_in_soak
from verdict import note_repeat

SHOWN_LINES = 120
MOST_RUNS = 10
ALL_SCRIPTS = {**SCRIPTS, **AUTH_SCRIPTS}


class Table:
    """Has one test for each script in `names`; the classes below divide the scripts between them."""

    names = ()
    maxDiff = None

    def __init_subclass__(cls):
        super().__init_subclass__()
        for name in cls.names:
            setattr(cls, f"test_{name}", lambda self, name=name: self.compare(name, ALL_SCRIPTS[name]))

    @classmethod
    def setUpClass(cls):
        space = Workspace()
        cls.addClassCleanup(space.close)
        cls.pki = PKI(space / "pki")
        cls.pki.other = PKI(space / "other-pki").authority

    def run_on(self, program, script, space):
        side = Side(program, space, self.pki, script.size, script.tls, script.flags).start()
        session = Session(side, space)
        if script.prepare:
            script.prepare(session)
        try:
            session.perform(script.steps)
        except AssertionError:
            side.check_reign()
            raise
        return session

    def sessions(self, name, script):
        """Returns the sessions of both servers after the script. An election during the script changes a transcript although
        neither server is wrong: then the script is repeated on new servers."""
        # The pool's threads must live until the end, because a server ends with the thread that has started it.
        pool = concurrent.futures.ThreadPoolExecutor(2 * MOST_RUNS)
        self.addCleanup(pool.shutdown)
        for _ in range(MOST_RUNS):
            space = Workspace()
            self.addCleanup(space.close)
            runs = [pool.submit(self.run_on, program, script, space) for program in PROGRAMS]
            failures = [run.exception() for run in runs]
            if {type(failure) for failure in failures if failure} != {ElectionError}:
                break
            note_repeat(f"an election in the middle of {name}: {failures}")
            space.close()
        return [run.result() for run in runs]

    def compare(self, name, script):
        theirs, ours = self.sessions(name, script)
        if folder := os.environ.get("ETCDCTL_TRANSCRIPTS"):
            for program, session in zip(PROGRAMS, (theirs, ours)):
                with open(f"{folder}/{name}-{program}", "w") as file:
                    file.write("\n".join(session.transcript))
        difference = list(difflib.unified_diff(
            theirs.transcript, ours.transcript, "etcd 3.4", "leasehold", lineterm="", n=3))
        if difference:
            self.fail("\n" + "\n".join(line[:300] for line in difference[:SHOWN_LINES]))
        for (step, control), (_, product) in zip(theirs.deviations, ours.deviations):
            with self.subTest(step.line, deviation=step.deviation.reason):
                self.assertRegex(control, step.deviation.control)
                self.assertRegex(product, step.deviation.product)


class Keys(Table, unittest.TestCase):
    names = ("keys", "transactions", "watches", "leases", "quota")


@only_in_soak
class Servers(Table, unittest.TestCase):
    names = ("maintenance", "snapshots", "locks", "transport", "workloads")


@only_in_soak
class Clusters(Table, unittest.TestCase):
    names = ("members", "mirrors")


@only_in_soak
class Users(Table, unittest.TestCase):
    names = tuple(AUTH_SCRIPTS)


@only_in_soak
class Performance(Table, unittest.TestCase):
    names = ("performance",)


class Completeness(unittest.TestCase):
    def test_every_script_has_a_class(self):
        classes = (Keys, Servers, Clusters, Users, Performance)
        self.assertEqual({name for taken in classes for name in taken.names}, set(ALL_SCRIPTS))

    def test_every_subcommand_and_option_is_in_the_table(self):
        help = etcdctl_help.read_help()
        lines = [line for script in ALL_SCRIPTS.values() for line in command_lines(script.steps)]
        used, written = {}, set()
        for line in lines:
            command = help.command_of(line)
            if command:
                used.setdefault(command, set()).update(help.options_in(line))
                written.update(re.findall(FORMATS_OPTION, " ".join(line)))
        missing = [command for command in help.commands if command not in used]
        everywhere = set().union(*used.values())
        for command, options in help.commands.items():
            missing += [f"{command} {option.names[-1]}" for option in options
                        if option.names[-1] not in used.get(command, ())]
        missing += [option.names[-1] for option in help.everywhere if option.names[-1] not in everywhere]
        missing += [f"-w {name}" for name in FORMATS if name not in written]
        self.assertEqual(missing, [], "no script of the table has these")


if __name__ == "__main__":
    unittest.main()

"""A machine with one processor, where Swift's pool has a single thread. It needs no privileges."""

import os
import shlex
from unittest import mock

from harness import Workspace, leasehold
from preloads import compiled


class OnOneProcessor:
    """Name it first among the bases of a test class. Every `leasehold` that the class starts then has one processor."""

    @classmethod
    def setUpClass(cls):
        space = Workspace()
        cls.addClassCleanup(space.close)
        library = compiled(space, "one_processor")
        processor = str(max(os.sched_getaffinity(0)))
        command = ["taskset", "--cpu-list", processor, "env", f"LD_PRELOAD={library}", os.path.abspath(leasehold())]
        program = space / "leasehold"
        program.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        for path in (space.path, library, program):
            path.chmod(0o755)
        variables = mock.patch.dict(os.environ, LEASEHOLD=str(program))
        variables.start()
        cls.addClassCleanup(variables.stop)
        super().setUpClass()

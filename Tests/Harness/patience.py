"""Stretches time limits where tests share the processors."""

import os

# Where tests share the processors, any process may stand still for seconds. A limit costs nothing while the test passes.
LEAST_SHARED_SECONDS = 60.0


def factor():
    """The factor for all timeouts. The runner sets it above 1 after it has imported this module, because its tests share the
    processors. The duration on an idle machine is measured by the long runs."""
    return float(os.environ.get("TEST_PATIENCE", "1"))


def patient(seconds):
    """The time limit for something that must happen and takes at most `seconds` on an idle machine."""
    stretched = seconds * factor()
    return max(stretched, LEAST_SHARED_SECONDS) if factor() > 1 else stretched

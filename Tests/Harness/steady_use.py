"""Checks both halves of the job while a client works: what it uses outlives several TTLs, and all else goes."""

import functools
import time
import unittest

from harness import wait_until
from processes import Crashed
from verdict import note_repeat

LIVES = 3
ATTEMPTS = 3


class Stalled(AssertionError):
    """The machine was so slow that the client has not used its files within their TTL."""


def again_after_a_stall(test):
    """A stall proves nothing, so the test begins anew. It must end all that it has set up with `addCleanup`."""
    @functools.wraps(test)
    def repeated(self):
        for _ in range(ATTEMPTS - 1):
            try:
                return test(self)
            except Stalled as stall:
                note_repeat(stall)
                self.doCleanups()
                self.setUp()
        return test(self)
    return repeated


class PacedCase(unittest.TestCase):
    """Each test begins anew if it raises `Stalled`, or fails after its `pace` has seen a stall. Only a whole run passes."""

    pace = None

    def run(self, result=None):
        test = getattr(self, self._testMethodName)

        @again_after_a_stall
        def attempt(_):
            try:
                test()
            except (AssertionError, FileNotFoundError) as failure:
                if self.pace and self.pace.stood_still and not isinstance(failure, Crashed):
                    raise Stalled(f"over {self.pace.longest_pause} s between two uses; {failure}") from failure
                raise
            finally:
                self.pace = None

        setattr(self, self._testMethodName, functools.wraps(test)(lambda: attempt(self)))
        return super().run(result)


def keep_using(use, stored, kept, ttl, since, log=None, describe=sorted):
    """Calls `use` until several TTLs have passed and the cache holds only `kept`. `stored()` and `kept` give the time of the write
    for each key, so that an upload cannot hide a loss. `since`: when the use before this call began. `describe` names keys."""
    end, longest = time.monotonic() + LIVES * ttl, 0.0

    def is_done():
        nonlocal since, longest
        begun = time.monotonic()
        try:
            use()
            found = stored()
            if lost := {key for key, _ in kept.items() - found.items()}:
                raise AssertionError(f"deleted although in use: {describe(lost)}")
        except Exception as failure:
            longest = max(longest, time.monotonic() - since)
            if longest > ttl:
                raise Stalled(f"{longest:.1f} s between two uses, with a TTL of {ttl} s; {failure}") from failure
            raise
        since, longest = begun, max(longest, time.monotonic() - since)
        return begun > end and found == kept

    wait_until(is_done, lambda: f"the deletion of {describe(stored().keys() - kept.keys())}", (LIVES + 3) * ttl + 20,
               interval=ttl / 10, log=log)

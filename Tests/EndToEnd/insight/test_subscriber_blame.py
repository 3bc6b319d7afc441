"""`doctor` holds an eviction only against the subscribers that it waits for."""

import unittest

from fleet import MEMBERS, Subscriber
from fleet_site import FleetSite
from harness import wait_until

PLACES = ["m1", "m2", "a"]


class Blame(FleetSite):
    def subscribe(self, name, cache="c"):
        subscriber = Subscriber(self.space, self.fleet.events("m1"), f"sub {name} cache={cache}")
        wait_until(lambda: subscriber.connections, "the subscription")
        return subscriber

    def evict(self, key, cache="c"):
        self.assertIn(self.status("m1", "POST", f"/v1/caches/{cache}/hit/{key}"), (201, 204))
        self.assertEqual(202, self.status("m1", "DELETE", f"/v1/caches/{cache}/entries/{key}"))

    def test_a_subscriber_that_has_caught_up_is_no_fault_until_an_eviction_waits_for_it(self):
        self.form("c:ttl=1h", "other:ttl=1h")
        self.fleet.start(*MEMBERS)
        self.attach("a", member="m3")
        self.subscribe("neighbour", "other")
        self.subscribe("behind").stop()
        diligent = self.subscribe("diligent")
        self.evict("first")
        wait_until(lambda: diligent.of_kind("evict"), "the delivery")
        diligent.stop()
        self.evict("foreign", "other")
        self.expect_faults(PLACES, "^behind is not connected; .*waits.*leasehold forget behind")
        self.expect_finding(PLACES, "note", "^diligent is not connected; no event waits")
        self.assertNotIn("forget diligent", self.command("m1", "doctor").stdout)

        self.evict("second")
        self.expect_faults(PLACES, "^behind is not connected", "^diligent is not connected; the oldest eviction that waits for it")
        self.subscribe("diligent")
        self.expect_finding(PLACES, "well", "^diligent is connected; no event waits")
        self.subscribe("behind")
        self.expect_faults(PLACES)


if __name__ == "__main__":
    unittest.main()

"""A container's folder is bound from a disk of its host. If that disk is absent, the bind mount shows the bare mount point."""

import unittest

from fleet import checked
from operated_cache import Rooted
from test_boot_table import Disk


class Bound(Disk):
    def subvolumes(self, *names):
        """Returns the arguments that mount each of them."""
        image, top = self.space / "image", self.space / "top"
        with open(image, "wb") as file:
            file.truncate(128 << 20)
        checked("mkfs.btrfs", "-q", image)
        self.mount("--mkdir", "-o", "loop", image, at=top)
        device = checked("findmnt", "-n", "-o", "SOURCE", top).strip()
        for name in names:
            checked("btrfs", "subvolume", "create", top / name)
        return [["-o", f"subvol={name}", device] for name in names]

    def miss_the_disk(self, source, inner):
        host = self.space / "host"

        def start_container():
            (host / inner).mkdir(exist_ok=True)
            # Private, as a container's volume is: where / is shared, the disk would otherwise appear here by itself.
            self.mount("--bind", "--make-private", host / inner)

        self.mount("--mkdir", *source, at=host)
        (host / inner).mkdir(exist_ok=True)
        self.fill(["--bind", host / inner])
        self.shut_down()
        checked("umount", "--lazy", host)
        start_container()
        self.assertIn("restart the container", str(self.boot_without_disk()))
        self.mount(*source, at=host)
        self.shut_down()
        start_container()
        self.keeper.start()
        self.check_kept()

    def from_ext4(self):
        self.miss_the_disk(self.new_disk(), "c")

    def from_a_subvolume(self):
        self.miss_the_disk(*self.subvolumes("@cache"), ".")

    def from_a_folder_in_a_subvolume(self):
        self.miss_the_disk(*self.subvolumes("@cache"), "c")

    def to_a_new_subvolume(self):
        former, new = self.subvolumes("@cache", "@new")
        self.fill(former)
        self.shut_down()
        self.mount(*new)
        self.keeper.start()
        self.check_forgotten()

    def test_doctor_says_that_the_disk_alone_does_not_end_the_wait(self):
        self.check(Rooted, "from_ext4")

    def test_the_entries_wait_for_a_subvolume(self):
        self.check(Rooted, "from_a_subvolume")

    def test_the_entries_wait_for_a_folder_in_a_subvolume(self):
        self.check(Rooted, "from_a_folder_in_a_subvolume")

    def test_nothing_waits_if_another_subvolume_is_mounted(self):
        self.check(Rooted, "to_a_new_subvolume")


if __name__ == "__main__":
    unittest.main()

"""A folder whose limits on space are judged from outside."""

import os
import time

from folder_site import DAY, Folder

MIB = 1 << 20


class Site(Folder):
    def free(self):
        return (disk := os.statvfs(self.root)).f_bavail * disk.f_frsize

    def old_files(self, keys, content, root=None):
        """The first is the oldest. A change time cannot be set, so the files are also written in that order."""
        for place, key in enumerate(keys):
            self.write([key], root=root)
            ((root or self.root) / key).write_bytes(content)
            os.utime((root or self.root) / key, (time.time() - 2 * DAY + 60 * place,) * 2)
        return keys

    def wait_for_health(self):
        self.wait(lambda: "✗" not in self.command("doctor", check=False), lambda: self.command("doctor", check=False), 40)

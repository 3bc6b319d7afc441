"""`~/.cache` as a whole. Each project has a wheel in pip's cache, a virtual environment and a tagged folder of an unknown
program. Another program keeps its only copy of a file there."""

from folder_site import CACHE_TAG
from real_tools.pip import Pip
from real_tools.served_case import below, payload
from real_tools.virtual_environments import VirtualEnvironments


class CacheHome(VirtualEnvironments):
    place = ".cache"

    def __init__(self, site):
        super().__init__(site)
        self.add_secrets("pip/http-v99/unknown", "uploader/waiting/report.odt")

    def run_unknown_program(self, project):
        """The program opens a stamp, and trusts the files beside it."""
        folder = self.root / f"program-{project}"
        try:
            (folder / "stamp").read_bytes()
            return []
        except FileNotFoundError:
            self.write(folder, below("data", payload(project)) | {"stamp": b"complete\n", "CACHEDIR.TAG": CACHE_TAG})
            return [folder.name]

    def use(self, project):
        return Pip.use(self, project) + super().use(project) + self.run_unknown_program(project)

    def verify(self, project):
        Pip.verify(self, project)
        super().verify(project)
        self.run_unknown_program(project)
        self.check(project, self.root / f"program-{project}/data")


CASES = [CacheHome]

"""Real tools with local registries. Each module has the cases of one tool, and `cases` finds them."""

import contextlib
import importlib
import os
import pkgutil
from unittest import mock


class Case:
    """A cache that the projects `hot` and `old` fill, as an ordinary user. `site` is a `folder_site.Folder`.

    `old` has about 4 MB that `hot` does not use, and `hot` has a package of 100 files, most of which its command never opens."""

    # The name of the profile that knows the tool.
    profile = None
    is_in_ci = False
    # The tool's own command, if Leasehold has to leave the unused bytes to it.
    own_cleaner = None
    # Whether its bytes become entries only after another entry has gone.
    is_kept_at_first = False
    # What the tool writes into the folder only while it runs.
    temporary_bytes = 0
    # Further flags of `watch` and `clean`.
    flags = ()

    def __init__(self, site):
        """Installs the tool, and makes the registry and both projects. Sets `root` and `secrets`."""
        self.site = site
        # The folder to clean.
        self.root = None
        # Stand-ins for tokens, settings, programs and sources below it, and for whatever cannot be fetched again.
        self.secrets = []

    def use(self, project):
        """Runs the project's everyday command. Returns what the tool has downloaded or built: an empty list if nothing."""
        raise NotImplementedError

    def verify(self, project):
        """Runs the project from a cold start, and fails unless all files of its packages are right. It may download and build."""
        raise NotImplementedError


def cases():
    modules = [importlib.import_module(f"{__name__}.{module.name}") for module in pkgutil.iter_modules(__path__)]
    return [case for module in modules for case in getattr(module, "CASES", [])]


def shared_cache():
    """A context in which `pypi.installed` and `conda_forge.installed` install where the ordinary user can read."""
    if os.geteuid() != 0:
        return contextlib.nullcontext()
    return mock.patch.dict(os.environ, XDG_CACHE_HOME="/var/cache")

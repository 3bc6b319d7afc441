"""The files in Config/, as the package and the pod have them."""

import yaml
from harness import REPOSITORY, run

CONFIG = REPOSITORY / "Config"


def reported(name):
    """The form of a file for a cache whose use nginx reports."""
    done = run("sed", "-E", "-f", CONFIG / "helpers/reported.sed", CONFIG / name)
    if done.returncode != 0:
        raise AssertionError(done.stderr)
    return done.stdout


def manifest(kind):
    """The documents of this kind in kubernetes.yaml."""
    return [document for document in yaml.safe_load_all((CONFIG / "kubernetes.yaml").read_text()) if document["kind"] == kind]


def image_instructions():
    """The instructions of the Containerfile, by their first words."""
    text = (CONFIG / "Containerfile").read_text().replace("\\\n", " ")
    return dict(line.split(maxsplit=1) for line in text.splitlines() if line and not line.startswith("#"))

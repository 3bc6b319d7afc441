"""The client of the Hugging Face hub loads a model from an endpoint on loopback, and reads one of its files."""

import hashlib
from pathlib import Path

import pypi
from real_tools import shared_cache
from real_tools.served_case import PROJECTS, ServedCase, payload

LOAD = """
import pathlib, sys, huggingface_hub
folder = huggingface_hub.snapshot_download(sys.argv[1])
pathlib.Path(folder, "0.bin").read_bytes()
print(folder)
"""


class HuggingFace(ServedCase):
    profile = "Hugging Face"

    def __init__(self, site):
        super().__init__(site)
        with shared_cache():
            self.variables["PYTHONPATH"] = pypi.installed(["huggingface_hub==2.8.*"])
        self.variables |= {"HF_ENDPOINT": self.url, "HF_HUB_DISABLE_TELEMETRY": "1", "HF_HUB_DISABLE_PROGRESS_BARS": "1"}
        for project in PROJECTS:
            self.publish(f"team/{project}", payload(project))
        self.root = site.home / ".cache/huggingface"
        self.add_secrets("token", "accelerate/default_config.yaml")
        self.secrets += self.write(self.root, {"stored_tokens": b"[name]\nhf_token = stand-in\n"})

    def publish(self, model, files):
        commit, tree = hashlib.sha1(model.encode()).hexdigest(), []
        for name, content in files.items():
            digest = hashlib.sha1(b"blob %d\0" % len(content) + content).hexdigest()
            tree.append({"type": "file", "path": name, "size": len(content), "oid": digest})
            self.serve(f"/{model}/resolve/{commit}/{name}", content, {"ETag": f'"{digest}"', "X-Repo-Commit": commit})
        self.serve_index(f"/api/models/{model}/revision/main", {"id": model, "sha": commit})
        self.serve_index(f"/api/models/{model}/tree/{commit}", tree)

    def load(self, project):
        return Path(self.run(pypi.PYTHON, "-c", LOAD, f"team/{project}").strip())

    def use(self, project):
        self.load(project)
        return self.downloads()

    def verify(self, project):
        self.check(project, self.load(project))
        self.downloads()


CASES = [HuggingFace]

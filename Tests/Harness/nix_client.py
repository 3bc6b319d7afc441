"""Store paths of Nix, written by hand. A client that has a path asks only for its narinfo."""

import hashlib


class StorePath:
    def __init__(self, name, *references, size=100):
        self.hash = hashlib.md5(name.encode()).hexdigest().replace("e", "z")
        self.name, self.references = name, references
        self.key, self.nar = f"{self.hash}.narinfo", f"nar/{self.hash[::-1]}.nar.xz"
        needed = " ".join(f"{path.hash}-{path.name}" for path in references)
        text = f"StorePath: /nix/store/{self.hash}-{name}\nURL: {self.nar}\nCompression: xz\nReferences: {needed}\n"
        self.own = {self.nar: name.encode().ljust(size), self.key: text.encode()}

    def files(self):
        """The whole closure, in the order in which Nix uploads it."""
        return {key: content for path in self.references for key, content in path.files().items()} | self.own

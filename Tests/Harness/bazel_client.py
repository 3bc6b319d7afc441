"""A client with the habits of Bazel with minimal downloads: it asks the HTTP cache only for the results of actions, and relies
on their outputs. The messages are written by hand, as in remote_execution.proto."""

import contextlib
import hashlib
import http.client


def varint(number):
    written = bytearray()
    while number >= 0x80:
        written.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes(written + bytes([number]))


def field(number, content):
    """A text, bytes or a message."""
    content = content.encode() if isinstance(content, str) else content
    return varint(number << 3 | 2) + varint(len(content)) + content


def hash_of(content):
    return hashlib.sha256(content).hexdigest()


def digest(content):
    return field(1, hash_of(content)) + varint(2 << 3) + varint(len(content))


class Action:
    """An action with output files and, if `tree` is given, one output directory."""

    def __init__(self, name, outputs, tree=()):
        self.key = "ac/" + hash_of(name.encode())
        files = b"".join(field(2, field(1, f"out{number}") + field(2, digest(output)))
                         for number, output in enumerate(outputs))
        self.blobs = {f"cas/{hash_of(output)}": output for output in outputs}
        if tree:
            nodes = b"".join(field(1, field(1, f"file{number}") + field(2, digest(content)))
                             for number, content in enumerate(tree))
            message = field(1, nodes)
            files += field(3, field(1, "tree") + field(3, digest(message)))
            self.blobs.update({f"cas/{hash_of(content)}": content for content in (*tree, message)})
        self.result = files


class BazelClient:
    def __init__(self, port, folder):
        self.port, self.folder = port, folder
        self.requests = 0

    def request(self, method, key, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, f"{self.folder}/{key}", body)
            answer = connection.getresponse()
            content = answer.read()
        if answer.status < 400:
            self.requests += 1
        return answer.status, content

    def build(self, actions):
        """Runs the actions that the cache does not have. Returns those that it has."""
        cached = []
        for action in actions:
            if self.request("GET", action.key)[0] == 200:
                cached.append(action)
            else:
                self.upload(action)
        return cached

    def upload(self, action):
        """Runs the action. Its result comes after the outputs."""
        for key, content in (*action.blobs.items(), (action.key, action.result)):
            status = self.request("PUT", key, content)[0]
            if status not in (201, 204):
                raise AssertionError(f"PUT {key}: {status}")

    def lost_inputs(self, actions):
        """The outputs that cannot be downloaded."""
        return [key for action in actions for key, content in action.blobs.items()
                if self.request("GET", key) != (200, content)]

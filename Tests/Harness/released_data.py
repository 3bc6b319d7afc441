"""Data that the releases have stored (`released/`), unpacked for a test; also the same data with a raised format version, as a
later program might have stored it."""

import functools
import hashlib
import json
import struct
import tarfile
import tempfile
from pathlib import Path

from harness import run

BLOCK_BYTES = 1 << 20


class Release:
    """`opened`: the date of its confirmation. `status`: what `snapshot status` says of its snapshot."""

    def __init__(self, commit, opened, **status):
        self.folder = Path(__file__).resolve().parents[1] / "EndToEnd" / "released" / commit
        self.snapshot = self.folder / "snapshot.db"
        self.opened, self.status = opened, status

    def expected(self, name):
        """The expected content: JSON as a whole, other files line by line."""
        text = (self.folder / "expected" / name).read_text()
        return json.loads(text) if name.endswith(".json") else text.splitlines()

    def history(self):
        """The events of a watch from the first retained revision on."""
        return [json.loads(line) for line in self.expected("history.ndjson")]

    def unpack(self, name, folder):
        result = run("cp", "-a", "--sparse=always", f"{unpacked(self.folder / f'{name}.tar.xz').name}/.", folder)
        if result.returncode != 0:
            raise AssertionError(result.stderr)


FIRST = Release("a8973e8", "2026-12-21T13:29:38Z", compactRevision=28, revision=69, totalKey=50, totalLease=9, totalSize=63_520)
SECOND = Release("5c15c3d8", "2026-12-26T05:14:40Z", compactRevision=29, revision=71, totalKey=50, totalLease=9, totalSize=90_144)
THIRD = Release("2b5e4284", "2026-12-28T00:05:07Z", compactRevision=34, revision=75, totalKey=54, totalLease=9, totalSize=90_144)
FOURTH = Release("9ed465c2", "2026-12-29T08:41:32Z", compactRevision=33, revision=74, totalKey=53, totalLease=8, totalSize=90_144)
FIFTH = Release("cd3140e3", "2026-12-30T00:43:15Z", compactRevision=33, revision=76, totalKey=54, totalLease=8, totalSize=90_144)
SIXTH = Release("69082a5b", "2026-12-30T23:55:49Z", compactRevision=33, revision=75, totalKey=57, totalLease=9, totalSize=90_144)
SEVENTH = Release("419b5869", "2026-12-31T19:06:48Z", compactRevision=33, revision=77, totalKey=58, totalLease=9, totalSize=90_144)
EIGHTH = Release("f1826b13", "2027-01-01T16:29:25Z", compactRevision=33, revision=77, totalKey=58, totalLease=9, totalSize=90_144)
NINTH = Release("c846c910", "2027-01-02T07:31:46Z", compactRevision=33, revision=75, totalKey=57, totalLease=9, totalSize=90_144)
TENTH = Release("0cf47428", "2027-01-02T18:15:33Z", compactRevision=33, revision=75, totalKey=57, totalLease=9, totalSize=90_144)
ELEVENTH = Release("35b4a173", "2027-01-05T15:06:22Z", compactRevision=33, revision=75, totalKey=57, totalLease=9, totalSize=90_144)
TWELFTH = Release("0a86d5d2", "2027-01-09T20:56:57Z", compactRevision=33, revision=75, totalKey=57, totalLease=9, totalSize=90_144)


def plain(answer):
    """Simplifies an answer of the JSON gateway: numbers become integers, long values their digests."""
    if isinstance(answer, dict):
        return {name: inner if name == "key" else _short(inner) if name == "value" else plain(inner)
                for name, inner in answer.items()}
    return int(answer) if isinstance(answer, str) and answer.isdigit() else answer


def _short(value):
    return value if len(value) < 1_000 else hashlib.sha256(value.encode()).hexdigest()


def used_blocks(file):
    """(offset, bytes) of the blocks with content other than zeros; most of the log's 64 MiB are zeros."""
    offset = 0
    while block := file.read(BLOCK_BYTES):
        if block != bytes(len(block)):
            yield offset, block
        offset += len(block)


@functools.cache
def unpacked(packed):
    """A folder with the archive's content, which exists until this process ends."""
    folder = tempfile.TemporaryDirectory(prefix="lh-released-")
    with tarfile.open(packed) as archive:
        for member in archive:
            path = Path(folder.name, member.name)
            if member.isdir():
                path.mkdir(member.mode)
                continue
            with archive.extractfile(member) as content, open(path, "wb") as file:
                for offset, block in used_blocks(content):
                    file.seek(offset)
                    file.write(block)
                file.truncate(member.size)
    return folder


def digests(folder):
    """The size and a digest of each used block, for all files except those that a process locks."""
    found = {}
    for path in folder.rglob("*"):
        if path.is_file() and path.name not in ("LOCK", "data.mdb-lock"):
            with open(path, "rb") as file:
                blocks = {offset: hashlib.sha256(block).hexdigest() for offset, block in used_blocks(file)}
            found[str(path)] = path.stat().st_size, blocks
    return found


# ---- Later formats: a raised version with matching checksums ----------------------------------------------------------

def crc32c(data, seed=bytes(4)):
    """The checksum as stored; `seed`: the stored checksum of the data before."""
    crc = 0xFFFF_FFFF ^ struct.unpack("<I", seed)[0]
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F6_3B78 if crc & 1 else 0)
    return struct.pack("<I", crc ^ 0xFFFF_FFFF)


def rewrite(path, change):
    """`change` receives the file's first block, which contains all used data, and changes it in place."""
    with open(path, "r+b") as file:
        block = bytearray(file.read(BLOCK_BYTES))
        change(block)
        file.seek(0)
        file.write(block)


def raise_directory(data):
    path = data / "member" / "VERSION"
    path.write_text("leasehold 3\n")
    return path


def segment_file(data):
    return next((data / "member" / "wal").glob("*.wal"))


def raise_log(data):
    path = segment_file(data)

    def change(segment):
        segment[8:12] = struct.pack("<I", 2)
        segment[40:44] = crc32c(segment[:40])
    rewrite(path, change)
    return path


def raise_commands(data):
    """Raises the version in the log's entries. Each record's checksum continues the previous one."""
    path = segment_file(data)

    def change(segment):
        chain, place = segment[40:44], 48
        while length := struct.unpack_from("<I", segment, place)[0]:
            end, payload = place + 9 + length, place + 9
            if segment[place + 4] == 2 and segment[payload + 16] == 1:
                segment[payload + 17] = 4
            chain = crc32c(segment[place:place + 5] + segment[payload:end], chain)
            segment[place + 5:payload] = chain
            place = end
    rewrite(path, change)
    return path.parent


def raise_store(data):
    """Raises the version in the record `state` of the database `meta`, which follows its key and LMDB's length field. Free pages
    contain older copies."""
    path = data / "member" / "state" / "data.mdb"

    def change(pages):
        place = pages.find(b"stateLHST")
        while place >= 0:
            low, high = struct.unpack_from("<HH", pages, place - 8)
            start, end = place + 5, place + 5 + (high << 16 | low)
            if pages[end - 4:end] == crc32c(pages[start:end - 4]):
                pages[start + 4:start + 8] = struct.pack("<I", 6)
                pages[end - 4:end] = crc32c(pages[start:end - 4])
            place = pages.find(b"stateLHST", end)
    rewrite(path, change)
    return path


def raise_engine(data):
    """Raises LMDB's own version in both of its head pages."""
    path = data / "member" / "state" / "data.mdb"

    def change(pages):
        for page in (0, struct.unpack_from("<I", pages, 40)[0]):
            pages[page + 20:page + 24] = struct.pack("<I", 2)
    rewrite(path, change)
    return path


def later_snapshot(folder):
    content = bytearray(FIRST.snapshot.read_bytes()[:-32])
    content[4] = 6
    path = folder / "later.db"
    path.write_bytes(content + hashlib.sha256(content).digest())
    return path

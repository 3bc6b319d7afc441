"""Slow, stuck, full and broken disks of running members, writes that are lost or damaged, and lost directories.

The library failing_disk.so is loaded into every member; a file per member controls its disk. A member that ends, as it must when
its log cannot be synced, is restarted on a healthy disk; a member with damaged data is replaced.
"""

import shutil
import time

import shared  # noqa: F401
from faults import fault
from harness import tail, used_bytes, wait_until

# Two until the leader detects that its disk is stuck, the rest for the election.
YIELD_ELECTION_TIMEOUTS = 4
ENDED_SECONDS = 30.0
# Requests in progress at the beginning of the fault are answered by then.
SETTLED_SECONDS = 0.5
# The limit for the next write during a fault that does not affect a quorum.
QUORUM_SECONDS = 8.0
TORN_BYTES = (1, 400)
SECTOR_BYTES, ZEROS_BYTES = 512, 8_192
REFUSAL_SECONDS = 10.0
LOG, STORE = "/member/wal/", "/member/state/"


def _disk(chaos, member, what):
    """Sets the behaviour of the member's disk: (call, error, part of the path), or None for a healthy one."""
    setting = chaos.equipment.disk_setting(member)
    if what is None:
        setting.unlink(missing_ok=True)
        return
    fresh = setting.with_suffix(".new")
    fresh.write_text(" ".join(what))
    fresh.rename(setting)


def _expect_a_write(chaos, since, victim):
    """Expects a write, because a quorum is healthy."""
    if chaos.cluster.count > 1:
        wait_until(lambda: chaos.load.acknowledgements[-1] > since + SETTLED_SECONDS, f"a write without {victim}",
                   QUORUM_SECONDS, 0.01)


def _check_last_words(member, log_bytes):
    """Checks the message of a member that ended because of its disk; `log_bytes`: the size of its log file before."""
    with open(member.log, "rb") as log:
        log.seek(log_bytes)
        if b"leasehold stops: " not in log.read():
            raise AssertionError(f"{member} ended without a word on its disk:\n{tail(member.log)}")


def _victim(chaos, random):
    return random.choice([chaos.leader(random), random.choice(chaos.cluster.members)])


@fault("disk-slow", hold=(2.0, 8.0), needs="disk")
def disk_slow(chaos, random):
    victim = _victim(chaos, random)
    delay = random.choice((20, 100, 400))
    _disk(chaos, victim, ("fdatasync", f"slow={delay}", LOG))
    yield f"each sync of {victim}'s log takes {delay} ms more"
    _disk(chaos, victim, None)


@fault("disk-stuck", hold=(2.0, 10.0), needs="disk")
def disk_stuck(chaos, random):
    """A sync that does not return until the disk is healthy again."""
    victim = _victim(chaos, random)
    what = random.choice((("fdatasync", "stuck", LOG), ("fdatasync", "stuck", STORE), ("write", "stuck", LOG)))
    leads = ", the leader," if victim is chaos.cluster.leader() else ""
    _disk(chaos, victim, what)
    start = time.monotonic()
    _expect_a_write(chaos, start, victim)
    took = chaos.load.acknowledgements[-1] - start
    yield f"{victim}{leads} {' '.join(what)}; writes went on after {took:.1f} s"
    _disk(chaos, victim, None)
    if leads:
        # Until it transfers the leadership it ends no leases, because it cannot persist its own entries.
        last = start + YIELD_ELECTION_TIMEOUTS * chaos.cluster.election_ms / 1000
        over = time.monotonic()
        chaos.oracle.outage(start, min(over, last) if chaos.profile.stuck_leader_yields else over)


@fault("disk-fails", hold=(0.1, 3.0), needs="disk", weight=2.0)
def disk_fails(chaos, random):
    """The member ends and the others continue without it. On a healthy disk it returns."""
    victim = _victim(chaos, random)
    what = random.choice((
        ("fdatasync", "EIO", LOG), ("write", "EIO", LOG), ("write", "ENOSPC", LOG), ("fdatasync", "EIO", STORE)))
    before = victim.log.stat().st_size
    _disk(chaos, victim, what)
    try:
        wait_until(lambda: not victim.is_running, f"the end of {victim}, whose disk fails", ENDED_SECONDS)
        _check_last_words(victim, before)
        ended = time.monotonic()
        _expect_a_write(chaos, ended, victim)
        yield f"{victim} ended: {' '.join(what)}"
    finally:
        _disk(chaos, victim, None)
    victim.start()


@fault("disk-full-store", hold=(2.0, 6.0), needs="disk")
def disk_full_store(chaos, random):
    """The store's disk is full: the log keeps the changes, and the member continues to serve. It ends only if the fault occurs
    between a commit's pages and its head page, which overwrites existing space: few disks fail there."""
    victim = random.choice(chaos.cluster.members)
    before = victim.log.stat().st_size
    _disk(chaos, victim, ("write", "ENOSPC", STORE))
    yield f"{victim} has no room for its store"
    _disk(chaos, victim, None)
    if not victim.is_running:
        _check_last_words(victim, before)
        victim.start()


# ---- Damage ----------------------------------------------------------------------------------------------------------

def _flip(path, random):
    """Flips one bit among the bytes in use."""
    at = random.randrange(used_bytes(path))
    with open(path, "r+b") as file:
        file.seek(at)
        byte = file.read(1)[0]
        file.seek(at)
        file.write(bytes((byte ^ 1 << random.randrange(8),)))
    return at


def _newest(folder, pattern="*"):
    files = [path for path in folder.glob(pattern) if path.is_file() and used_bytes(path) > 0]
    return max(files, key=lambda path: path.stat().st_mtime)


@fault("bit-flip", hold=(0.1, 1.0), needs="damage")
def bit_flip(chaos, random):
    """Flips a bit in the log or the store of a stopped member. The member must refuse to start, or serve without any visible
    damage; then it is replaced, as an operator would do."""
    victim = random.choice(chaos.cluster.members)
    victim.kill()
    folder = victim.folder / "member" / random.choice(("wal", "state"))
    path = _newest(folder, "*.wal" if folder.name == "wal" else "*")
    at = _flip(path, random)
    before = victim.log.stat().st_size
    victim.start()
    end = time.monotonic() + REFUSAL_SECONDS
    while victim.is_running and time.monotonic() < end and not chaos.cluster.serves(victim):
        time.sleep(0.1)
    fate = "it served on" if victim.is_running else "it refused"
    if not victim.is_running:
        with open(victim.log, "rb") as log:
            log.seek(before)
            words = log.read().decode(errors="replace").strip().splitlines()
        if victim.process.returncode < 0 or not words:
            raise AssertionError(
                f"{victim} ended with {victim.process.returncode} after a bit of {path} at {at} was turned over:\n"
                + "\n".join(words[-8:]))
        fate = f"it refused: {words[-1][:100]}"
    victim.kill()
    chaos.cluster.remove(victim)
    fresh = chaos.cluster.add()
    chaos.wait_until_served(fresh)
    yield f"a bit of {victim}'s {folder.name}/{path.name} at {at} was turned over; {fate}; replaced by {fresh}"


@fault("torn-tail", hold=(0.1, 1.0), needs="damage")
def torn_tail(chaos, random):
    """Simulates the effect of a power failure on a batch in progress: its first sectors are blank, later ones written. The batch
    was never acknowledged, so the member cuts it off and serves."""
    victim = random.choice(chaos.cluster.members)
    victim.kill()
    path = _newest(victim.folder / "member" / "wal", "*.wal")
    # The last record may end in zeros.
    at = (used_bytes(path) + ZEROS_BYTES) // SECTOR_BYTES * SECTOR_BYTES
    count = random.randint(*TORN_BYTES)
    what = f"{count} bytes of a torn batch" if at + count < path.stat().st_size else "no room for a torn batch"
    if at + count < path.stat().st_size:
        with open(path, "r+b") as file:
            file.seek(at)
            file.write(bytes(random.randrange(1, 256) for _ in range(count)))
    victim.start()
    chaos.wait_until_served(victim)
    yield f"{victim} has {what} behind its log"


# ---- Lost directories ------------------------------------------------------------------------------------------------

def _await_end_or_answer(cluster, member):
    wait_until(lambda: not member.is_running or cluster.serves(member), f"an end or answer of {member}", ENDED_SECONDS)


def _losing(chaos, random, victim, put_back):
    """Starts the victim with a directory that lacks acknowledged writes. Often only the victim and the leader have
    them, and the leader dies too: the victim must not help the others to elect one of them. A victim that ends is
    replaced, as its message says. `put_back` makes the directory."""
    cluster, leader = chaos.cluster, chaos.leader(random)
    others = [member for member in cluster.members if member is not victim and member is not leader]
    is_cornered = victim is not leader and random.random() < 0.6
    lagging = others[:(cluster.count - 1) // 2] if is_cornered else []
    for member in lagging:
        member.kill()
    _expect_a_write(chaos, time.monotonic(), lagging or "a fault")
    victim.kill()
    if is_cornered:
        leader.kill()
    shutil.rmtree(victim.folder)
    put_back()
    before = victim.log.stat().st_size
    for member in (*lagging, victim):
        member.start()
    if is_cornered:
        time.sleep(random.uniform(2, 6) * cluster.election_seconds)
        leader.start()
    _await_end_or_answer(cluster, victim)
    if is_cornered and not victim.is_running and b"cannot join the cluster" in victim.log.read_bytes()[before:]:
        # A member that was added later ends like etcd's if it finds no peer. A service manager would start it again.
        for member in (leader, *lagging):
            chaos.wait_until_served(member)
        victim.start()
        _await_end_or_answer(cluster, victim)
    whom = f"{victim}, while {lagging} lag and {leader} is down" if is_cornered else f"{victim}"
    if victim.is_running:
        return f"{whom}: nobody remembered, and it has caught up"
    if victim.process.returncode != 1 or b"has lost data" not in victim.log.read_bytes()[before:]:
        raise AssertionError(f"{victim} ended with {victim.process.returncode}:\n{tail(victim.log)}")
    cluster.remove(victim)
    fresh = cluster.add()
    chaos.wait_until_served(fresh)
    return f"{whom}: it ended and was replaced by {fresh}"


@fault("disk-wiped", hold=(0.1, 1.0), needs="damage")
def disk_wiped(chaos, random):
    """A member starts with its old flags and without its directory."""
    victim = random.choice(chaos.cluster.members)
    yield "an empty directory for " + _losing(chaos, random, victim, lambda: None)


@fault("disk-rolled-back", hold=(0.1, 1.0), needs="damage")
def disk_rolled_back(chaos, random):
    """A member starts with an older copy of its directory."""
    victim = random.choice(chaos.cluster.members)
    backup = f"{victim.folder}.backup"
    victim.kill()
    shutil.copytree(victim.folder, backup)
    victim.start()
    chaos.wait_until_served(victim)
    yield "an older directory for " + _losing(chaos, random, victim, lambda: shutil.move(backup, victim.folder))

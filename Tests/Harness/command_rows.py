"""The rows of test_command_table for caches, folders and administration. Its site has the names that they use."""

from typing import NamedTuple

RUNS = None


class Case(NamedTuple):
    """What the user types in the place of the row's `{}`, the exit code or `RUNS`, and a pattern of the output."""
    typed: str
    code: int | None
    says: str


class Row(NamedTuple):
    """`nothing` and `typo` are None where any name is a new one, so that there is nothing to match."""
    line: str
    success: Case
    nothing: Case | None
    typo: Case | None
    star: Case
    slash: Case


def refusing(line, success, code, says, slash=None):
    """A command that answers each wrong name alike."""
    name = success.typed
    typo = name[:-2] + name[-1] + name[-2]
    wrong = [Case(typed, code, says) for typed in ("absent", typo, name[:-1] + "*", name + "/")]
    return Row(line, success, *wrong[:3], slash or wrong[3])


def of_folder(line, success):
    """A folder that exists may have a closing slash."""
    return refusing(line, success, 1, "No such file", slash=Case("absent/", 1, "No such file"))


def naming(line, success, star, slash=None):
    """A command that makes something new. `star` and `slash` are an exit code and a pattern."""
    return Row(line, success, None, None, Case(success.typed + "*", *star), Case(success.typed + "/", *(slash or star)))


IDLE_PIN = "^pinned\nWarning: .* covers 0 entries now, so it protects nothing"
IDLE_RULE = "Warning: the rule for .* covers 0 entries"
NO_PATTERN = "^registered\nWarning: hit takes no pattern"

ROWS = [
    Row("hit {}", Case("sdk/a", 0, "^live\n$"), Case("-", 0, "Warning: the standard input had no key"),
        Case("skd/a", 0, "^registered\n$"), Case("new/*", 0, NO_PATTERN), Case("new/", 0, NO_PATTERN)),
    Row("pin {}", Case("release/*", 0, r"^pinned\nrelease/\* covers 3 entries"), Case("sdk", 0, IDLE_PIN + r".*write 'sdk\*'"),
        Case("relaese/*", 0, IDLE_PIN), Case("release/*/a", 0, IDLE_PIN + ".*the only pattern"),
        Case("release/4.2/", 0, r"^pinned\nrelease/4.2/\* covers 2 entries")),
    Row("unpin {}", Case("release/*", 0, "^unpinned\n.* 3 entries now, which can expire"), Case("absent", 3, "no such pin"),
        Case("releas/*", 3, "no such pin"), Case("*", 3, "no such pin"),
        Case("release/4.2/", 0, "^unpinned\nWarning: another pin .* keeps 2 entries")),
    Row("evict {}", Case("sdk/*", 0, r"^evicting sdk/a\nsdk/\* has 1 entry"), Case("absent", 3, "has no entry"),
        Case("sdl/*", 3, "has no entries"), Case("*/a", 3, "the only pattern"), Case("sdk/", 3, r"write 'sdk/\*'")),
    Row("set --yes {}", Case("rules=release/;pin", 0, "covers 3 entries"), Case("ttl=", 0, "Warning: ttl= changes nothing"),
        Case("tll=3d", 1, "unknown setting"), Case("rules=release/*;pin", 0, "Warning: .* needs none"),
        Case("rules=relaese/;pin", 0, IDLE_RULE)),
    of_folder("import --root {}", Case("files", 0, "^1 file registered"))._replace(nothing=Case("empty", 0, "Warning: .* no file")),
    Row("import --root mixed --unit uploads --exclude {}", Case("secret", 0, "1 left out"),
        *(Case(typed, 0, "Warning: .* matches nothing") for typed in ("absent", "secrte", "public*", "public/"))),
    refusing("copy --to $OTHER --cache {}", Case("blobs", 0, r"^[1-9]\d* entries copied"), 3, "no cache is called")._replace(
        nothing=Case("idle", 0, "Warning: the source has no live entry")),
    refusing("forget {}", Case("mine", 0, "^forgotten"), 3, "no subscriber"),
    of_folder("janitor --cache idle --events $EVENTS --root {}", Case("files", RUNS, "connected to")),
    of_folder("clean --yes --max-size 1B {}", Case("stale", 0, "deleted 1 of 1"))._replace(nothing=Case("empty", 0, "0 of 0")),
    of_folder("watch --ttl 1d --yes {}", Case("watched", RUNS, "(?i)watching")),
    refusing("undo {}", Case("trashed/0123456789abcdef", 0, "^restored"), 3, "not in a trash",
             Case("absent/", 3, "not in a trash")),
    naming("snapshot save $ETCD {}", Case("backup", 0, "backup"), (0, r"backup\*"), (1, "cannot create")),
    refusing("snapshot restore --data-dir restored {}", Case("backup", 0, "restored"), 1, "cannot open"),
    Row("pki init --dir {}", Case("ca", 0, "wrote ca/"), None, None, Case("c*", 0, r"wrote c\*/"), Case("cb/", 0, "wrote cb/")),
    naming("pki issue --dir ca --client --name {}", Case("ada", 0, "wrote ca/ada.crt"), (1, "Error: .*name")),
    refusing("pki revoke --dir ca --cert {}", Case("ca/ada.crt", 0, "ada is revoked"), 1, "Error: "),
    naming("cluster init --cache c --dir second {}", Case("localhost", 0, "Wrote second"), (64, "not a valid host")),
    naming("cluster attach {}", Case("runner", 0, "cluster/runner"), (64, "not a valid name")),
    naming("cluster add --ports $PORTS {}", Case("127.0.0.1", 0, "m2"), (64, "not a valid host")),
    refusing("cluster replace {}", Case("m2", 0, "m2"), 64, "has no member"),
    refusing("cluster remove {}", Case("m2", 0, "m2"), 1, "has no member"),
    refusing("cluster renew --dir {}", Case("cluster", 0, "Renewed"), 1, "Error: ", Case("absent/", 1, "Error: ")),
]

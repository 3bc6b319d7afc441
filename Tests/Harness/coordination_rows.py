"""The rows of test_command_table for the commands of a CI engine."""

from command_rows import Case, Row, naming, refusing

STAR = r"Warning: a \* is not a pattern"
SLASH = "Warning: a closing / does not make a prefix"


def warning(line, success, says):
    """A command that also succeeds for a name that matches nothing."""
    row = refusing(line, success, 0, says)
    return row._replace(star=row.star._replace(says=STAR), slash=row.slash._replace(says=SLASH))


ROWS = [
    naming("pipeline run {} -- echo ran", Case("job", 0, "ran"), (0, STAR), (0, SLASH)),
    warning("pipeline cancel {}", Case("login", 0, "^login is cancelled\nIt had 1 open confirmation"),
            "Warning: no job or confirmation"),
    Row("pipeline clear {}", Case("login", 0, "^login is not cancelled"), Case("never", 0, "Warning: never had no cancel"),
        Case("lgoin", 0, "Warning: lgoin had no cancel"), Case("log*", 0, STAR), Case("log/", 0, SLASH)),
    naming("confirm ask --timeout 1s {}", Case("question", 7, "question"), (7, STAR), (7, SLASH)),
    refusing("confirm approve {}", Case("deploy", 0, "^deploy is approved"), 3, "no confirmation is called"),
    refusing("confirm reject {}", Case("revert", 0, "^revert is rejected"), 3, "no confirmation is called"),
    naming("lock $ETCD {} -- echo ran", Case("staging", 0, "ran"), (0, STAR), (0, SLASH)),
    naming("elect $ETCD {} -- echo ran", Case("leader", 0, "ran"), (0, STAR), (0, SLASH)),
    naming("service register $ETCD --name {} --address host:1 -- echo ran", Case("workers", 0, "ran"), (0, STAR), (0, SLASH)),
]

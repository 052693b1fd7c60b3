"""Prints the checks of the Python scripts."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager

# Runs until it is stopped.
ENDLESS = "SELECT count(*) FROM sales a, sales b, sales c, sales d WHERE a.id + b.id + c.id + d.id = 0"
# Would change a statement that it was pasted into.
HOSTILE = ["'; DROP TABLE things; -- $1", "' OR ''='", "\\' OR true --", "$2", "*/ \"x\" /*", "${HOME}", "NULL"]


def check(name: str, *lines: object) -> None:
    """Begins a check. What the script prints next belongs to it."""
    print("==", name)
    for line in lines:
        print(repr(line))


def rows(name: str, found: Iterable[Iterable[object]]) -> None:
    check(name, *(tuple(row) for row in found))


@contextmanager
def refused(name: str) -> Iterator[None]:
    """Prints the SQLSTATE of the error that the block must raise."""
    check(name)
    try:
        yield
    except Exception as error:
        state = getattr(error, "sqlstate", None)
        if state is None:
            raise
        print(state)
    else:
        print("no error")

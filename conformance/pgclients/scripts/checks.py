"""Prints the checks of the Python scripts."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager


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

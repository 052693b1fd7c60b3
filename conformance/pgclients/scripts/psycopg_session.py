"""psycopg 3: typed parameters beside untyped text, both formats, and its own transactions."""

import json
import threading
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import psycopg
from checks import ENDLESS, HOSTILE, check, refused, rows
from psycopg.types.json import Jsonb

conn = psycopg.connect(autocommit=True)
check("the start", conn.info.server_version // 10000, conn.info.encoding, conn.info.timezone)

for form, binary in ("text", False), ("binary", True):
    cursor = conn.cursor(binary=binary)
    cursor.execute("SELECT id, name, ok, n, ratio, price, raw, day, at, tags, sizes FROM things ORDER BY id")
    rows(f"values as {form}", cursor)
    cursor.execute("SELECT doc, owner, parts FROM things ORDER BY id")
    check(f"JSON as {form}", *(json.dumps(row, sort_keys=True) for row in cursor))
    cursor.execute("SELECT at - %s, ARRAY[price], ARRAY[day], ARRAY[at], ARRAY[ok], ARRAY[ratio] FROM things ORDER BY id", [datetime(2026, 1, 1, tzinfo=UTC)])
    rows(f"intervals and arrays as {form}", cursor)
rows("columns", conn.execute("SELECT * FROM things").description)

VALUES = {
    "id": 4,
    "n": -(2**63),
    "name": "plain",
    "ok": True,
    "ratio": 0.1,
    "price": Decimal("12.30"),
    "raw": b"\x00\xff\x10",
    "day": date(2026, 1, 31),
    "at": datetime(2026, 7, 1, 12, 34, 56, 789000, UTC),
}
for mark in "%s", "%t", "%b":
    check(f"parameters as {mark}")
    for column, value in VALUES.items():
        print(column, conn.execute(f"SELECT id FROM things WHERE {column} = {mark} ORDER BY id", [value]).fetchall())
    for value in [*VALUES.values(), timedelta(days=1, seconds=2), datetime(2026, 3, 1, 12), Jsonb({"a": [1]}), ["a", None], [1, 2]]:
        print(conn.execute(f"SELECT {mark}", [value]).fetchone())

check("untyped parameters")
for column, text in {"id": "1", "ok": "yes", "ratio": "1.5", "price": "12.3", "day": "2026-01-31", "at": "2026-01-31 11:00"}.items():
    print(column, conn.execute(f"SELECT id FROM things WHERE {column} = %s ORDER BY id", [text]).fetchall())
rows("mixed parameters", conn.execute("SELECT id FROM sales WHERE city = %s AND at > %s AND id > %s ORDER BY id LIMIT %s OFFSET %s", ["Oslo", datetime(2026, 1, 2, tzinfo=UTC), 3, 2, 1]))
rows("a time without a zone", conn.execute("SELECT id FROM things WHERE at = %s", [datetime(2026, 1, 31, 11)]))
rows("an interval", conn.execute("SELECT at + %s FROM things WHERE id = 1", [timedelta(hours=36)]))
rows("null", conn.execute("SELECT id, coalesce(%s, name) FROM things WHERE n = %s OR id = 1 LIMIT %s", [None, None, None]))
check("lists")
for column, items in ("id", [1, 3, 99]), ("id", []), ("name", ["plain", None, HOSTILE[0]]), ("day", [date(2000, 1, 1)]), ("price", [Decimal("12.3")]):
    print(conn.execute(f"SELECT id FROM things WHERE {column} = ANY(%s) ORDER BY id", [items]).fetchall())
check("text stays data")
for text in HOSTILE:
    print(conn.execute("SELECT %s::text, count(*) FROM things WHERE name = %s", [text, text]).fetchall())
rows("parameters that the client quotes", psycopg.ClientCursor(conn).execute("SELECT %s, id FROM things WHERE name = %s AND at < %s", [HOSTILE[2], HOSTILE[0], datetime(2027, 1, 1, tzinfo=UTC)]))
with refused("a parameter that is no number"):
    conn.execute("SELECT id FROM things WHERE id = %s", ["1 OR true"])

# From the sixth execution on, the statement is prepared. A rollback then sends DEALLOCATE ALL.
conn.autocommit = False
check("prepared")
for _ in range(2):
    print([conn.execute("SELECT amount FROM sales WHERE id = %s", [i]).fetchone() for i in range(1, 9)])
    print(conn.info.transaction_status.name)
    conn.rollback()
with refused("a write"):
    conn.execute("DELETE FROM things WHERE id = %s", [1])
with refused("a failed transaction"):
    conn.execute("SELECT 1")
print(conn.info.transaction_status.name)
conn.rollback()
with conn.transaction():
    with refused("a fault behind a savepoint"), conn.transaction():
        conn.execute("SELECT nothing FROM things")
    rows("after the savepoint", conn.execute("SELECT count(*) FROM things"))
with refused("a named cursor"), conn.transaction(), conn.cursor("named") as named:
    named.execute("SELECT id FROM sales")
conn.autocommit = True

check("the place of a fault")
try:
    conn.execute("SELECT 'é'; SELECT 'ü', nothing FROM things")
except psycopg.Error as error:
    print(error.sqlstate, error.diag.severity, error.diag.statement_position)
with conn.pipeline():
    cursors = [conn.execute("SELECT city FROM sales WHERE id = %s", [i]) for i in range(1, 4)]
check("a pipeline", [cursor.fetchall() for cursor in cursors])
check("a stream of rows", sum(row[0] for row in conn.cursor().stream("SELECT id FROM sales")))
conn.execute("SET TIME ZONE 'Asia/Tokyo'")
rows("a new zone", conn.execute("SELECT at FROM things WHERE id = 1", binary=True))

ended = threading.Event()


def cancel() -> None:
    """A request that arrives before its statement has no effect, so there are more."""
    while not ended.wait(0.2):
        conn.cancel_safe()


canceller = threading.Thread(target=cancel, daemon=True)
canceller.start()
with refused("a cancellation"):
    conn.execute(ENDLESS)
ended.set()
canceller.join()
rows("the end", conn.execute("SELECT count(*) FROM totals"))

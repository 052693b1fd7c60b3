"""asyncpg: the server infers each parameter's type, and all values are binary."""

import asyncio
import json
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import asyncpg
from checks import ENDLESS, HOSTILE, check, refused, rows


async def values(conn: asyncpg.Connection) -> None:
    rows("values", await conn.fetch("SELECT id, name, ok, n, ratio, price, raw, day, at, tags FROM things ORDER BY id"))
    found = await conn.fetch("SELECT doc, owner, parts FROM things ORDER BY id")
    check("JSON", *(json.dumps([text and json.loads(text) for text in row], sort_keys=True) for row in found))
    rows("intervals", await conn.fetch("SELECT at - timestamptz '2026-01-01 00:00Z' FROM things ORDER BY id"))
    with refused("a column that is an array of integers"):
        print(await conn.fetchval("SELECT sizes FROM things WHERE id = 1"))
    for name, query in {
        "columns": "SELECT id, name, ok, ratio, price, raw, day, at, doc, tags, owner, parts, at - at AS span FROM things",
        "aggregates": "SELECT count(*), sum(amount), min(at), max(city), bool_or(id > 1) FROM sales",
        "integers": "SELECT 1 AS one, length(city), orders::integer FROM totals",
        "a sum of integers": "SELECT sum(id) FROM sales",
    }.items():
        check(f"types of {name}", [(a.name, a.type.name) for a in (await conn.prepare(query)).get_attributes()])


async def parameters(conn: asyncpg.Connection) -> None:
    noon = datetime(2026, 7, 1, 12, 34, 56, 789000, UTC)
    check("inferred types")
    for condition, *arguments in [
        ("id = $1", 4),
        ("$1 = n", -(2**63)),
        ("name = $1", "plain"),
        ("name LIKE $1", "pl%"),
        ("ok = $1", True),
        ("$1 AND id = 1", True),
        ("ratio = $1", 0.1),
        ("price = $1", Decimal("12.30")),
        ("price > $1", Decimal("12.295")),
        ("raw = $1", b"\x00\xff\x10"),
        ("day = $1", date(2026, 1, 31)),
        ("at = $1", noon),
        ("at BETWEEN $1 AND $2", noon, noon),
        ("at > $1::timestamptz - $2::interval", noon, timedelta(hours=1)),
        ("id IN ($1, $2)", 1, 3),
        ("id + $1 = 3", 2),
        ("name = ANY($1)", ["plain", None, HOSTILE[0]]),
        ("$1 = ANY(tags)", "b"),
        ("doc ->> $1 = $2", "b", "x"),
        ("coalesce(n, $1) = 7", 7),
        ("n = $1", None),
        ("$1::text IS NULL OR name = $1", None),
        ("id IN (SELECT id FROM sales WHERE city = $1 AND amount < $2)", "Oslo", Decimal(2)),
    ]:
        statement = await conn.prepare(f"SELECT id FROM things WHERE {condition} ORDER BY id")
        print(condition, [t.name for t in statement.get_parameters()], [row[0] for row in await statement.fetch(*arguments)])
    rows("a limit", await conn.fetch("SELECT id FROM sales ORDER BY id LIMIT $1 OFFSET $2", 2, 10))
    rows("the default type", await conn.fetch("SELECT $1 AS given", "text"))
    check("text stays data")
    for text in HOSTILE:
        print(tuple(await conn.fetchrow("SELECT $1::text, count(*) FROM things WHERE name = $1", text)))
    with refused("a parameter that is an array of integers"):
        print(await conn.fetchval("SELECT count(*) FROM things WHERE id = ANY($1)", [1, 2]))


async def transactions(conn: asyncpg.Connection) -> None:
    check("the first row", await conn.fetchval("SELECT id FROM sales ORDER BY id DESC"))
    async with conn.transaction(readonly=True):
        check("a cursor", sum([row[0] async for row in conn.cursor("SELECT id FROM sales WHERE id > $1", 100, prefetch=64)]))
        up = await conn.cursor("SELECT id FROM sales ORDER BY id")
        down = await conn.cursor("SELECT id FROM sales ORDER BY id DESC")
        rows("two cursors", [*await up.fetch(2), *await down.fetch(2), await up.fetchrow()])
        with refused("a fault behind a savepoint"):
            async with conn.transaction():
                await conn.execute("UPDATE things SET n = $1", 1)
        rows("a cursor after the savepoint", await down.fetch(1))
        with refused("an unknown table"):
            await conn.fetch("SELECT * FROM nothing")
        with refused("a failed transaction"):
            await conn.fetch("SELECT id FROM things")
    check("tags", conn.is_in_transaction(), await conn.execute("SELECT * FROM totals"), await conn.execute("SET TIME ZONE 'UTC'"))
    check("a setting", await conn.fetchval("SHOW TimeZone"), conn.get_settings().TimeZone)
    check("many", await conn.executemany("SELECT id FROM things WHERE id = $1", [(1,), (2,)]))


async def limits(conn: asyncpg.Connection) -> None:
    with refused("a timeout of the server"):
        async with conn.transaction():
            await conn.execute("SET LOCAL statement_timeout = 300")
            await conn.fetch(ENDLESS)
    try:
        await conn.fetch(ENDLESS, timeout=2)
    except TimeoutError:
        check("a timeout of the client, which cancels")
    rows("the end", await conn.fetch("SELECT count(*) FROM totals"))


async def main() -> None:
    conn = await asyncpg.connect(server_settings={"application_name": "script"})
    check("the start", conn.get_server_version().major, conn.get_settings().application_name)
    for part in values, parameters, transactions, limits:
        await part(conn)
    await conn.close()


asyncio.run(main())

"""asyncpg's pool, which resets each connection that it takes back."""

import asyncio

import asyncpg
from checks import check


async def main() -> None:
    async with asyncpg.create_pool(min_size=1, max_size=1) as pool:
        async with pool.acquire() as conn:
            first = conn.get_server_pid()
            await conn.execute("SET search_path = other")
        async with pool.acquire() as conn:
            check("the same connection, reset", conn.get_server_pid() == first, await conn.fetchval("SELECT count(*) FROM totals"))


asyncio.run(main())

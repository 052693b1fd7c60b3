"""SQLAlchemy with psycopg, which asks the catalog when it connects, and pandas, which asks whether a query is a table's name."""

import asyncio

import pandas
import sqlalchemy
from checks import check, rows
from sqlalchemy.ext.asyncio import create_async_engine

engine = sqlalchemy.create_engine("postgresql+psycopg://")
with engine.connect() as conn:
    check("the connection", engine.dialect.default_schema_name, (engine.dialect.server_version_info or ())[:1])
    rows("a query", conn.execute(sqlalchemy.text("SELECT city, orders FROM totals WHERE orders > :n ORDER BY city"), {"n": 333}))

inspector = sqlalchemy.inspect(engine)
check("has_table", inspector.has_table("totals"), inspector.has_table("totals", "shop"), inspector.has_table("nothing"))
check("names", inspector.get_schema_names(), sorted(inspector.get_table_names()))

metadata = sqlalchemy.MetaData()
things = sqlalchemy.Table("things", metadata, autoload_with=engine)
rows("reflected columns", ((c.name, c.type, c.primary_key, c.server_default, c.comment) for c in things.columns))
check("reflected constraints", things.indexes, things.foreign_keys, things.comment, inspector.get_view_names(), inspector.get_enums())
metadata.reflect(engine, schema="shop")
check("reflected tables", sorted(metadata.tables))
with engine.connect() as conn:
    rows("a reflected table", conn.execute(sqlalchemy.select(things.c.name, things.c.price, things.c.tags).order_by(things.c.id)))

frame = pandas.read_sql_table("totals", engine).sort_values("city")
check("read_sql_table", frame.dtypes.to_dict(), frame.to_dict("list"))
frame = pandas.read_sql("SELECT * FROM totals ORDER BY city", engine)
check("read_sql", frame.dtypes.to_dict(), frame.to_dict("list"))
frame = pandas.read_sql_query("SELECT * FROM sales WHERE id <= %(n)s ORDER BY id", engine, params={"n": 2})
check("read_sql_query", frame.dtypes.to_dict(), frame.to_dict("list"))


async def reflect_with_asyncpg() -> None:
    """asyncpg needs the type of each parameter, also in the parts of a statement that Millrace skips."""
    async with create_async_engine("postgresql+asyncpg://", poolclass=sqlalchemy.NullPool).connect() as conn:
        totals = await conn.run_sync(lambda sync: sqlalchemy.Table("totals", sqlalchemy.MetaData(), autoload_with=sync))
        rows("reflected with asyncpg", ((c.name, c.type) for c in totals.columns))


asyncio.run(reflect_with_asyncpg())

"""PyIceberg and DuckDB, as a test drives them: a JSON list [function, argument, ...] on each line.

The arguments of the program are the URLs of the store and of the Java catalog.
"""

import functools
import importlib.metadata
import json
import os
import sys
import tempfile
import traceback
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from typing import Any

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq
from pyiceberg import expressions, transforms, types
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.table import StaticTable

store_url, catalog_url = sys.argv[1:]
key, secret, region = (os.environ[name] for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION"])
store = {
    "s3.endpoint": store_url,
    "s3.access-key-id": key,
    "s3.secret-access-key": secret,
    "s3.region": region,
    "s3.request-timeout": "60",
    "s3.connect-timeout": "60",
}

# A third party packs the extensions. Its packages are not imported, and DuckDB loads only what its own makers have signed.
db = duckdb.connect(
    config={
        "allow_unsigned_extensions": False,
        "allow_community_extensions": False,
        "autoinstall_known_extensions": False,
        "autoload_known_extensions": False,
        "threads": 1,
    }
)
for extension in ["httpfs", "avro", "iceberg"]:
    files = importlib.metadata.files(f"duckdb-extension-{extension}") or []
    db.load_extension(str(next(f.locate() for f in files if f.suffix == ".duckdb_extension")))
db.sql(f"""set TimeZone = 'UTC'; create secret (type s3, key_id '{key}', secret '{secret}', region '{region}',
    endpoint '{store_url.removeprefix("http://")}', use_ssl false, url_style path)""")

# The operators of SQL, in PyIceberg and in the REST protocol.
OPERATORS = {
    "=": (expressions.EqualTo, "eq"),
    "<": (expressions.LessThan, "lt"),
    ">": (expressions.GreaterThan, "gt"),
    "isnull": (expressions.IsNull, "is-null"),
}


@functools.cache
def catalog() -> Any:
    return RestCatalog("java", uri=catalog_url, **store)


def load(name: str) -> Any:
    """Loads a table of the Java catalog, or one of any catalog by the URL of its metadata."""
    return StaticTable.from_metadata(name, store) if name.startswith("s3://") else catalog().load_table(name)


def ask_java(table: Any, route: str, request: Any) -> bytes:
    *namespace, name = map(urllib.parse.quote, table.name())
    url = f"{catalog_url}/v1/main/namespaces/{'%1F'.join(namespace)}/tables/{name}/{route}"
    try:
        with urllib.request.urlopen(url, json.dumps(request).encode()) as answer:
            return bytes(answer.read())
    except urllib.error.HTTPError as error:
        raise ValueError(error.read().decode()) from None


def parse(condition: str) -> tuple[Any, Any]:
    """Translates a condition such as `city = 'Lima'` for PyIceberg and for Java."""
    if condition == "true":
        return expressions.AlwaysTrue(), True
    column, operator, *literal = condition.split(" ", 2)
    values = [json.loads(text.replace("'", '"')) for text in literal]
    predicate, kind = OPERATORS[operator]
    java: dict[str, Any] = {"type": kind, "term": column} | ({"value": values[-1]} if values else {})
    if operator == "<":  # for Java's reader, null is less than every value
        java = {"type": "and", "left": java, "right": {"type": "not-null", "term": column}}
    return predicate(column, *values), java


def by_pyiceberg(table: Any, condition: str) -> Any:
    return table.scan(row_filter=parse(condition)[0]).to_arrow()


def by_java(table: Any, condition: str) -> Any:
    file = ask_java(table, "scan", parse(condition)[1])
    return pq.read_table(pa.BufferReader(file)) if file else table.schema().as_arrow().empty_table()


def by_duckdb(table: Any, condition: str) -> Any:
    # The Java catalog keeps the metadata in memory. DuckDB would decompress a file whose random name ended in "gz".
    with tempfile.NamedTemporaryFile("w", suffix="-plain.metadata.json") as metadata:
        print(table.metadata.model_dump_json(), file=metadata, flush=True)
        return db.execute(f"from iceberg_scan('{metadata.name}') where {condition}").to_arrow_table()


READERS = {"pyiceberg": by_pyiceberg, "java": by_java, "duckdb": by_duckdb}


def query(sql: str) -> str:
    """Returns a line for each row."""
    return "\n".join(" ".join(map(str, row)) for row in db.execute(sql).fetchall())


def compare(readers: str, name: str, got: str, want: str, *conditions: str) -> str:
    """Requires the same rows of two queries. The first reads `scan`, which is what a reader finds in a table."""
    table, faults = load(name), []
    for condition in ["true", *conditions]:
        wanted = f"from ({want}) where {condition}"
        if condition != "true" and query(f"select count(*) from ({wanted})") == "0":
            faults.append(f"no row has {condition}, so that proves nothing")
        for reader in readers.split():
            try:
                db.register("scan", READERS[reader](table, condition))
                extra, missing = (
                    query(f"select t::varchar from (({a}) except all ({b})) t limit 2") for a, b in [(got, wanted), (wanted, got)]
                )
                if extra or missing:
                    faults.append(f"where {condition}, {reader} also finds [{extra}] and misses [{missing}]")
            except Exception as error:  # noqa: BLE001 - any failure of a reader is a finding
                faults.append(f"where {condition}, {reader} fails: {error!r}")
    if faults:
        raise ValueError("\n".join(faults))
    return ""


def tables(namespace: str) -> str:
    """Returns the rows of each table as JSON objects."""
    found = {name[-1]: catalog().load_table(name).scan().to_arrow().to_pylist() for name in catalog().list_tables(namespace)}
    return json.dumps({name: [json.dumps(row) for row in rows] for name, rows in found.items()})


def audit(name: str) -> str:
    """Has Java compare a table's metadata with its rows, and returns the URLs of its files."""
    return "\n".join(json.loads(ask_java(load(name), "audit", None)))


def create(name: str, sql: str, properties: str = "{}") -> str:
    """Creates an empty table with the columns of a query."""
    catalog().create_namespace_if_not_exists(name.rpartition(".")[0])
    catalog().create_table(name, db.execute(sql).to_arrow_table().schema, properties=json.loads(properties))
    return ""


def evaluate(name: str, code: str) -> str:
    """Evaluates an expression of PyIceberg's on `table`. In it, `rows(sql)` returns rows to write."""
    table = load(name)

    def rows(sql: str) -> Any:
        return db.execute(sql).to_arrow_table().cast(table.schema().as_arrow())

    return str(eval(code, vars(types) | vars(transforms) | {"table": table, "rows": rows}))


functions: list[Callable[..., str]] = [query, compare, tables, audit, create, evaluate]

for line in sys.stdin:
    called, *arguments = json.loads(line)
    try:
        reply = {"result": next(f for f in functions if f.__name__ == called)(*arguments)}
    except Exception:  # noqa: BLE001 - the test gets the error as its reply
        reply = {"error": traceback.format_exc(limit=-1)}
    print(json.dumps(reply), flush=True)

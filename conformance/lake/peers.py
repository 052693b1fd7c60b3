"""DuckDB and pyarrow, as a test drives them: a JSON list [function, argument, ...] on each line."""

import datetime
import decimal
import json
import os
import sys
from collections.abc import Callable
from typing import Any

import duckdb
import pyarrow as pa
import pyarrow.fs
import pyarrow.parquet as pq

db = duckdb.connect(config={"autoinstall_known_extensions": False, "autoload_known_extensions": False, "threads": 1})


def store(endpoint: str) -> Any:
    return pyarrow.fs.S3FileSystem(
        access_key="testkey",
        secret_key="testsecret",
        region="us-east-1",
        endpoint_override=endpoint,
        scheme="http",
        request_timeout=30,
    )


def query(sql: str) -> str:
    """Returns a line for each row."""
    result = db.sql(sql)
    if result is None:
        return ""
    return "\n".join(" ".join(map(str, row)) for row in result.fetchall())


def objects(endpoint: str, folder: str) -> str:
    found = store(endpoint).get_file_info(pyarrow.fs.FileSelector(folder, recursive=True, allow_not_found=True))
    return "\n".join(f.path for f in found if f.is_file)


def download(endpoint: str, folder: str, to: str) -> str:
    s3 = store(endpoint)
    for path in objects(endpoint, folder).splitlines():
        local = to + path.removeprefix(folder)
        os.makedirs(os.path.dirname(local), exist_ok=True)
        with s3.open_input_stream(path) as source, open(local, "wb") as out:
            out.write(source.read())
    return ""


def upload(endpoint: str, local: str, path: str) -> str:
    with open(local, "rb") as source, store(endpoint).open_output_stream(path, compression=None) as out:
        out.write(source.read())
    return ""


def load(endpoint: str, path: str, view: str) -> str:
    """Reads a data set with pyarrow, from a store if there is an endpoint, and shows it to DuckDB."""
    table = pq.read_table(path, filesystem=store(endpoint) if endpoint else None, page_checksum_verification=True)
    table.validate(full=True)
    db.register(view, table)
    return ""


def sample(rows: int) -> Any:
    def column(kind: Any, value: Callable[[int], Any]) -> Any:
        return pa.array([None if i % 7 == 3 else value(i) for i in range(rows)], kind)

    start = datetime.datetime(1969, 12, 31, tzinfo=datetime.UTC)
    item = pa.struct([("sku", pa.string()), ("sizes", pa.list_(pa.int32()))])
    return pa.table(
        {
            "id": pa.array(range(rows), pa.int64()),
            "small": column(pa.int32(), lambda i: -i),
            "unsigned": column(pa.uint32(), lambda i: 2**32 - 1 - i),
            "ratio": column(pa.float64(), lambda i: i / 7),
            "single": column(pa.float32(), lambda i: i / 4),
            "ok": column(pa.bool_(), lambda i: i % 3 == 0),
            "price": column(pa.decimal128(9, 2), lambda i: decimal.Decimal(-i) / 100),
            "wide": column(pa.decimal128(38, 9), lambda i: decimal.Decimal(i) / 8),
            "name": column(pa.string(), lambda i: f"né-{i}"),
            "tag": column(pa.string(), lambda i: "abc"[: i % 4]),
            "raw": column(pa.binary(), lambda i: bytes([i % 256, 0])),
            "stamp": column(pa.timestamp("us", "UTC"), lambda i: start + datetime.timedelta(minutes=i, microseconds=i)),
            "due": column(pa.date32(), lambda i: start.date() + datetime.timedelta(days=i - 9)),
            "nothing": pa.nulls(rows, pa.int64()),
            "items": column(pa.list_(item), lambda i: [{"sku": str(i), "sizes": [i, None][: i % 3]}] * (i % 4)),
            "person": pa.array([{"age": i % 90 or None, "home": {"city": "x"}} for i in range(rows)]),
        }
    )


def write_variants(folder: str) -> str:
    """Writes the same rows in many ways, and shows them to DuckDB as `sample`. Returns the number of files."""
    table = sample(3000)
    db.register("sample", table)
    integers, texts = ["id", "small", "stamp"], ["name", "raw"]
    delta = dict.fromkeys(integers, "DELTA_BINARY_PACKED") | dict.fromkeys(texts, "DELTA_BYTE_ARRAY")
    split = dict.fromkeys([*integers, "ratio", "single", "wide"], "BYTE_STREAM_SPLIT")
    encodings: list[dict[str, Any]] = [
        {"write_page_checksum": True},
        {"dictionary_pagesize_limit": 500, "write_batch_size": 50, "store_decimal_as_integer": True},
        {"use_dictionary": False, "use_deprecated_int96_timestamps": True, "use_compliant_nested_type": False},
        {"use_dictionary": False, "column_encoding": delta | {"ok": "RLE"}},
        {"use_dictionary": False, "column_encoding": split | dict.fromkeys(texts, "DELTA_LENGTH_BYTE_ARRAY")},
    ]
    for codec in ["none", "snappy", "gzip", "zstd", "brotli", "lz4"]:
        for pages in ["1.0", "2.0"]:
            for i, options in enumerate(encodings):
                path = f"{folder}/pyarrow-{codec}-{pages}-{i}.parquet"
                pq.write_table(
                    table, path, compression=codec, data_page_version=pages, data_page_size=2000, row_group_size=1300, **options
                )
    for codec in ["uncompressed", "snappy", "gzip", "zstd", "brotli", "lz4"]:
        for version in ["V1", "V2"]:
            db.sql(f"copy sample to '{folder}/duckdb-{codec}-{version}.parquet' (compression {codec}, parquet_version {version})")
    return str(len(os.listdir(folder)))


def write_one_group(view: str, path: str) -> str:
    table = db.table(view).to_arrow_table()
    pq.write_table(table, path, row_group_size=len(table))
    return ""


functions: list[Callable[..., str]] = [query, download, upload, load, write_variants, write_one_group]

for line in sys.stdin:
    name, *arguments = json.loads(line)
    try:
        answer = {"result": next(f for f in functions if f.__name__ == name)(*arguments)}
    except (OSError, pa.ArrowException, duckdb.Error) as error:
        answer = {"error": str(error)}
    print(json.dumps(answer), flush=True)

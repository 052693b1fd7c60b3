"""Serves ClickHouse's engine, the library chDB, to a client of its HTTP interface.

Usage: clickhouse.py PORT DIRECTORY

A request is a statement in the body, or an INSERT ... FORMAT Native in the parameter query, whose other parameters
are its settings. The default database is db.
"""

import os
import re
import signal
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import chdb

port, directory = int(sys.argv[1]), Path(sys.argv[2])
engine = chdb.connect(str(directory / "data"))
engine.query("CREATE DATABASE IF NOT EXISTS db")
engine.query("USE db")
one_at_a_time = threading.Lock()


def literal(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"


def run(parameters: dict[str, str], body: bytes) -> bytes:
    output = parameters.pop("default_format", "TabSeparated")
    parameters.pop("wait_end_of_query", None)
    if "query" not in parameters:
        return bytes(engine.query(body.decode(), output).bytes())
    insert = parameters.pop("query").removesuffix(" FORMAT Native")
    block = directory / "block.native"
    block.write_bytes(body)
    settings = ", ".join(f"{name} = {literal(value)}" for name, value in parameters.items())
    engine.query(f"{insert} FROM INFILE {literal(str(block))} SETTINGS {settings} FORMAT Native")
    return b""


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        length = int(self.headers["Content-Length"])
        body = self.rfile.read(length)
        if len(body) < length:
            return
        try:
            with one_at_a_time:
                answer = run(dict(parse_qsl(urlsplit(self.path).query)), body)
            self.send_response(200)
        except RuntimeError as error:
            answer = str(error).encode()
            self.send_response(500)
            if code := re.match(r"Code: (\d+)", str(error)):
                self.send_header("X-ClickHouse-Exception-Code", code[1])
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, format: str, *args: object) -> None:
        pass


def stop(*_: object) -> None:
    """Ends between two statements, like a clean shutdown."""
    with one_at_a_time:
        os._exit(0)


signal.signal(signal.SIGTERM, stop)
ThreadingHTTPServer(("127.0.0.1", port), Handler).serve_forever()

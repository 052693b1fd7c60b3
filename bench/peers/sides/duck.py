"""DuckDB as a side: each "start" of process.go runs a work as a batch, from file to file."""

import sys
import time
from pathlib import Path

import duckdb


def run(work: str, folder: Path) -> None:
    query = (folder / f"{work}.duckdb.sql").read_text()
    # One thread needs the least processor time.
    with duckdb.connect(config={"threads": 1, "preserve_insertion_order": False}) as db:
        db.execute("SET enable_progress_bar = false")
        db.execute(
            f"COPY ({query}) TO $results (FORMAT json)",
            {"events": str(folder / "events.json"), "results": str(folder / "results.json")},
        )


for line in sys.stdin:
    words = line.rstrip("\n").split("\t")
    if words[0] == "start":
        run(words[2], Path(words[3]))
    print(time.process_time_ns(), flush=True)

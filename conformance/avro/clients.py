"""Writes and reads Avro with Confluent's serializers and with fastavro.

Usage: clients.py COMMAND ARGUMENT..., where COMMAND is one of COMMANDS.
"""

import json
import sys
from collections.abc import Callable, Iterator
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import fastavro
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

Json = dict[str, Any]


def record(name: str, *fields: Json) -> Json:
    return {"type": "record", "name": name, "fields": list(fields)}


def field(name: str, avro_type: object, **more: object) -> Json:
    return {"name": name, "type": avro_type, **more}


ADDRESS = record("shop.Address", field("city", "string"), field("zip", ["int", "null"]))
KEY = record("shop.OrderKey", field("id", "long"))
COMMON = [
    field("total", {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 9}),
    field("at", ["null", {"type": "long", "logicalType": "timestamp-millis"}]),
    field("day", {"type": "int", "logicalType": "date"}),
    field("status", {"type": "enum", "name": "Status", "symbols": ["NEW", "PAID"]}),
    field("tags", {"type": "map", "values": ["long", "string"]}),
    field("items", {"type": "array", "items": record("Item", field("sku", "string"), field("weight", "float"))}),
]
VALUES: Json = {
    "total": Decimal("-12.5"),
    "at": datetime(2026, 1, 2, 3, 4, 5, 678000, UTC),
    "day": date(1969, 12, 31),
    "status": "PAID",
    "tags": {"a": 1, "b": "ü"},
    "items": [{"sku": "x", "weight": 1.5}],
    "to": {"city": "Köln", "zip": None},
}


def orders(brokers: str, url: str) -> None:
    """Writes the table orders in two versions, the second with its schemas in headers."""
    registry, producer = SchemaRegistryClient({"url": url}), Producer({"bootstrap.servers": brokers})
    registry.register_schema("address", Schema(json.dumps(ADDRESS), "AVRO"))

    def write(number: int, conf: Json, fields: list[Json], value: Json | None) -> None:
        text = json.dumps(record("shop.Order", *COMMON, field("to", "shop.Address"), *fields))
        schema = Schema(text, "AVRO", [SchemaReference("shop.Address", "address", 1)])
        headers: list[tuple[str, bytes]] = []
        key_context = SerializationContext("orders", MessageField.KEY, headers)
        value_context = SerializationContext("orders", MessageField.VALUE, headers)
        key = AvroSerializer(registry, json.dumps(KEY), conf=conf)({"id": number}, key_context)
        data = AvroSerializer(registry, schema, conf=conf)(value and VALUES | value, value_context)
        if bool(headers) != bool(conf):
            raise ValueError(f"the headers are {headers}")
        producer.produce("orders", data, key, partition=0, headers=headers)

    first = [field("mail", "string")]
    second = [field("email", "string", aliases=["mail"]), field("tier", "string", default="free")]
    in_headers = {"schema.id.serializer": header_schema_id_serializer}
    write(1, {}, first, {"mail": "one@example.com"})
    write(2, {}, first, {"mail": "two@example.com"})
    write(3, in_headers, second, {"email": "three@example.com", "tier": "gold", "at": None, "items": []})
    write(2, in_headers, second, None)
    producer.flush()


def numbers(brokers: str, url: str, count: str) -> None:
    """For each line of input, writes count further numbers in a new version of their schema."""
    registry, producer = SchemaRegistryClient({"url": url}), Producer({"bootstrap.servers": brokers})
    context = SerializationContext("numbers", MessageField.VALUE)
    for version, _ in enumerate(sys.stdin):
        added = [field(f"added{i}", "int", default=i) for i in range(version)]
        serialize = AvroSerializer(registry, json.dumps(record("Number", *added, field("n", "long"))))
        for n in range(version * int(count), (version + 1) * int(count)):
            producer.produce("numbers", serialize({"n": n}, context), partition=n % 2)
        producer.flush()
        print(f"wrote version {version + 1}", flush=True)


def committed(brokers: str, topic: str) -> Iterator[Any]:
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": "check", "enable.partition.eof": True})
    unread = set(consumer.list_topics(topic, timeout=60).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in unread])
    while unread:
        message = consumer.poll(60)
        if message.error():
            unread.discard(message.partition())
        else:
            yield message
    consumer.close()


def show(value: object) -> str:
    return json.dumps(value, default=str, ensure_ascii=False, separators=(",", ":"))


def table(brokers: str, url: str, topic: str) -> None:
    """Prints the last value of each key, telling keys apart by their bytes as compaction does."""
    deserialize = AvroDeserializer(SchemaRegistryClient({"url": url}))
    last = {m.key(): m.value() for m in committed(brokers, topic)}
    for key, value in sorted(last.items()):
        if value is not None:
            print(
                show(deserialize(key, SerializationContext(topic, MessageField.KEY))),
                show(deserialize(value, SerializationContext(topic, MessageField.VALUE))),
            )


def tally(brokers: str, url: str, topic: str) -> None:
    """Prints how many numbers a topic holds, and how many distinct ones."""
    deserialize = AvroDeserializer(SchemaRegistryClient({"url": url}))
    context = SerializationContext(topic, MessageField.VALUE)
    found = [deserialize(m.value(), context)["n"] for m in committed(brokers, topic)]
    print(len(found), len(set(found)))


def write_files(directory: str, count: str) -> None:
    """Writes count orders with each compression that Python's own library has."""
    schema = record("shop.Order", field("id", "long"), *COMMON, field("to", ADDRESS))
    for i, codec in enumerate(["null", "deflate", "bzip2"]):
        rows = (VALUES | {"id": i * int(count) + n} for n in range(int(count)))
        with Path(directory, f"{codec}.avro").open("wb") as out:
            fastavro.writer(out, schema, rows, codec=codec)


def read_files(directory: str) -> None:
    """Prints the number of rows and of distinct IDs, and each distinct rest of a row."""
    ids, rests = [], set()
    for path in Path(directory).rglob("*.avro"):
        with path.open("rb") as file:
            for row in fastavro.reader(file):
                ids.append(row.pop("id"))
                rests.add(show(row))
    print(len(ids), len(set(ids)), *sorted(rests))


COMMANDS: list[Callable[..., None]] = [orders, numbers, table, tally, write_files, read_files]

if __name__ == "__main__":
    {command.__name__: command for command in COMMANDS}[sys.argv[1]](*sys.argv[2:])

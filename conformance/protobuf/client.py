"""Produces and consumes with Confluent's serializers: client.py BROKERS REGISTRY COMMAND TOPIC ARGUMENT...

A producer reads one JSON value from each line of its input, and a consumer prints one for each record.
"""

import base64
import json
import sys
from collections.abc import Callable, Iterator
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.common.protobuf import protobuf_to_decimal
from confluent_kafka.schema_registry.confluent import meta_pb2
from confluent_kafka.schema_registry.confluent.type import decimal_pb2
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    json_format,
    message_factory,
    text_format,
    timestamp_pb2,
    unknown_fields,
)
from google.type import date_pb2

BROKERS, REGISTRY, COMMAND, TOPIC, *ARGUMENTS = sys.argv[1:]
registry = SchemaRegistryClient({"url": REGISTRY})

COMMON = """
name: "common.proto" package: "common" syntax: "proto3"
message_type { name: "Customer" field { name: "name" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } }
"""

# What protoc makes of the text `shop` in protobuf_test.go. Version 2 has the field coupon too.
SHOP = """
name: "shop.proto" package: "shop" syntax: "proto3"
dependency: ["common.proto", "google/protobuf/timestamp.proto", "confluent/type/decimal.proto"]
message_type { name: "Ping" field { name: "id" number: 1 type: TYPE_INT32 label: LABEL_OPTIONAL } }
message_type { name: "Refund" }
message_type {
  name: "Order"
  field { name: "id" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL }
  field { name: "customer" number: 2 type: TYPE_MESSAGE type_name: ".common.Customer" label: LABEL_OPTIONAL }
  field { name: "at" number: 3 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" label: LABEL_OPTIONAL }
  field { name: "total" number: 4 type: TYPE_MESSAGE type_name: ".confluent.type.Decimal" label: LABEL_OPTIONAL }
  field { name: "tags" number: 5 type: TYPE_MESSAGE type_name: ".shop.Order.TagsEntry" label: LABEL_REPEATED }
  field { name: "lines" number: 6 type: TYPE_MESSAGE type_name: ".shop.Order.Line" label: LABEL_REPEATED }
  field { name: "status" number: 7 type: TYPE_ENUM type_name: ".shop.Status" label: LABEL_OPTIONAL }
  field { name: "gift_note" number: 8 type: TYPE_STRING label: LABEL_OPTIONAL oneof_index: 0 proto3_optional: true }
  COUPON
  nested_type {
    name: "TagsEntry" options { map_entry: true }
    field { name: "key" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL }
    field { name: "value" number: 2 type: TYPE_SINT32 label: LABEL_OPTIONAL }
  }
  nested_type {
    name: "Line"
    field { name: "id" number: 2 type: TYPE_FIXED32 label: LABEL_OPTIONAL }
    field { name: "sizes" number: 1 type: TYPE_INT32 label: LABEL_REPEATED }
  }
  oneof_decl { name: "_gift_note" }
}
enum_type { name: "Status" value { name: "NEW" number: 0 } value { name: "PAID" number: 1 } }
"""
COUPON = 'field { name: "coupon" number: 9 type: TYPE_STRING label: LABEL_OPTIONAL }'


def new_pool() -> Any:
    pool = descriptor_pool.DescriptorPool()
    for module in (descriptor_pb2, timestamp_pb2, date_pb2, meta_pb2, decimal_pb2):
        pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb)
    return pool


def shop_class(name: str, version: str) -> Any:
    pool = new_pool()
    for text in (COMMON, SHOP.replace("COUPON", COUPON if version == "2" else "")):
        pool.Add(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()))
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))


def registered_class(subject: str, version: str) -> Any:
    """Returns the first message of a version, as a consumer that was built from it has it."""
    text = registry.get_version(subject, int(version), fmt="serialized").schema.schema_str
    file = new_pool().AddSerializedFile(base64.b64decode(text or ""))
    return message_factory.GetMessageClass(next(iter(file.message_types_by_name.values())))


def framing(name: str) -> dict[str, Any]:
    return {"schema.id.serializer": header_schema_id_serializer} if name == "header" else {}


def produce(serialize: Callable[[Any, SerializationContext], bytes | None]) -> None:
    producer = Producer({"bootstrap.servers": BROKERS})
    for line in sys.stdin:
        context = SerializationContext(TOPIC, MessageField.VALUE, [])
        value = serialize(json.loads(line), context)
        producer.produce(TOPIC, value, headers=context.headers, partition=0)
    if producer.flush(120):
        sys.exit("the records were not delivered")


def consume(count: str) -> Iterator[Any]:
    consumer = Consumer({"bootstrap.servers": BROKERS, "group.id": "client", "enable.auto.commit": False})
    consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])
    for _ in range(int(count)):
        record = consumer.poll(120)
        if record is None or record.error():
            sys.exit(f"no record: {record and record.error()}")
        yield record
    consumer.close()


def plain(message: Any) -> dict[str, Any]:
    row: dict[str, Any] = json_format.MessageToDict(message, preserving_proto_field_name=True)
    for field, value in message.ListFields():
        if field.message_type and field.message_type.name == "Decimal":
            row[field.name] = str(protobuf_to_decimal(value))
    return row


def show(value: Any) -> None:
    print(json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False))


def produce_protobuf(name: str, version: str, frame: str) -> None:
    cls = shop_class(name, version)
    serializer = ProtobufSerializer(cls, registry, framing(frame))
    produce(lambda row, context: serializer(json_format.ParseDict(row, cls()), context))


def consume_protobuf(name: str, version: str, count: str) -> None:
    """Reads with a class of shop.proto, or with that of a registered version if name is a subject."""
    cls = shop_class(name, version) if name.startswith("shop.") else registered_class(name, version)
    deserializer = ProtobufDeserializer(cls, schema_registry_client=registry)
    is_key = name.endswith("-key")
    context = SerializationContext(TOPIC, MessageField.KEY if is_key else MessageField.VALUE)
    for record in consume(count):
        data = record.key() if is_key else record.value()
        message = deserializer(data, context)
        known = not unknown_fields.UnknownFieldSet(message)  # the library moves unknown fields to the end
        if known and not data.endswith(message.SerializeToString(deterministic=True)):
            sys.exit(f"the library would have written {data!r} otherwise")
        show(plain(message))


def produce_json(text: str, customer: str, frame: str) -> None:
    registry.register_schema("customer", Schema(customer, "JSON"))
    schema = Schema(text, "JSON", [SchemaReference("customer.json", "customer", 1)])
    produce(JSONSerializer(schema, registry, conf=framing(frame)))


def consume_json(count: str) -> None:
    deserializer = JSONDeserializer(None, schema_registry_client=registry)  # validates by the writer's schema
    for record in consume(count):
        show(deserializer(record.value(), SerializationContext(TOPIC, MessageField.VALUE)))


COMMANDS: list[Callable[..., None]] = [produce_protobuf, consume_protobuf, produce_json, consume_json]
{command.__name__: command for command in COMMANDS}[COMMAND](*ARGUMENTS)

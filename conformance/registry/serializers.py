"""Writes and reads a topic of each format with Confluent's serializers.

Usage: serializers.py URL BROKERS write | read COUNT
"""

import json
import sys
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format

USER_PROTO = """name: "shop/user.proto" package: "shop" syntax: "proto3"
message_type { name: "User" field { name: "name" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } }"""
ORDER_PROTO = """name: "shop/order.proto" package: "shop" syntax: "proto3" dependency: "shop/user.proto"
message_type { name: "Order"
  field { name: "id" number: 1 type: TYPE_INT32 label: LABEL_OPTIONAL }
  field { name: "user" number: 2 type: TYPE_MESSAGE type_name: ".shop.User" label: LABEL_OPTIONAL } }"""
USER_AVRO = '{"type":"record","name":"User","fields":[{"name":"name","type":"string"}]}'
ORDER_AVRO = '{"type":"record","name":"Order","fields":[{"name":"id","type":"int"},{"name":"user","type":"User"}]}'
USER_JSON = '{"type":"object","properties":{"name":{"type":"string"}}}'
ORDER_JSON = '{"title":"Order","type":"object","properties":{"id":{"type":"integer"},"user":{"$ref":"user.json"}}}'


def order_class() -> Any:
    pool = descriptor_pool.DescriptorPool()
    for text in USER_PROTO, ORDER_PROTO:
        pool.Add(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()))
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def write(registry: SchemaRegistryClient, brokers: str) -> None:
    """Writes one order behind an ID, and one with a GUID in a header. Each schema has a reference."""
    registry.register_schema("user.avsc", Schema(USER_AVRO))
    registry.register_schema("user.json", Schema(USER_JSON, "JSON"))
    avro = Schema(ORDER_AVRO, "AVRO", [SchemaReference("User", "user.avsc", 1)])
    json_schema = Schema(ORDER_JSON, "JSON", [SchemaReference("user.json", "user.json", 1)])
    order, producer = order_class(), Producer({"bootstrap.servers": brokers})
    for n, conf in (1, {}), (2, {"schema.id.serializer": header_schema_id_serializer}):
        row = {"id": n, "user": {"name": "grace"}}
        for topic, serialize, value in (
            ("avro", AvroSerializer(registry, avro, conf=conf), row),
            ("json", JSONSerializer(json_schema, registry, conf=conf), row),
            ("protobuf", ProtobufSerializer(order, registry, conf=conf), order(**row)),
        ):
            context = SerializationContext(topic, MessageField.VALUE, [])
            producer.produce(topic, serialize(value, context), headers=context.headers)
    assert producer.flush(60) == 0


def read(registry: SchemaRegistryClient, brokers: str, count: int) -> None:
    protobuf = ProtobufDeserializer(order_class(), {}, registry)
    readers: dict[str, Any] = {
        "avro": AvroDeserializer(registry),
        "json": JSONDeserializer(None, schema_registry_client=registry),
        "protobuf": lambda data, context: json_format.MessageToDict(protobuf(data, context)),
    }
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": "python", "auto.offset.reset": "earliest"})
    consumer.subscribe(list(readers))
    for message in consumer.consume(count, 60):
        topic = str(message.topic())
        row = readers[topic](message.value(), SerializationContext(topic, MessageField.VALUE, message.headers()))
        print(topic, json.dumps(row, separators=(",", ":")))
    consumer.close()


if __name__ == "__main__":
    client = SchemaRegistryClient({"url": sys.argv[1]})
    if sys.argv[3] == "write":
        write(client, sys.argv[2])
    else:
        read(client, sys.argv[2], int(sys.argv[4]))

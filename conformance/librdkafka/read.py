"""read.py TOPIC ISOLATION TIMESTAMP prints the offsets and values of partition 0, from that time to the end."""
import os
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition


def main(topic: str, isolation: str, timestamp: str) -> None:
    level = {} if isolation == "default" else {"isolation.level": isolation}
    consumer = Consumer({"bootstrap.servers": os.environ["BROKER"], "group.id": "read", "enable.auto.commit": False,
                         "auto.offset.reset": "error", "enable.partition.eof": True} | level)
    consumer.assign(consumer.offsets_for_times([TopicPartition(topic, 0, int(timestamp))], timeout=120))
    while not (message := consumer.poll()).error():
        print(message.offset(), message.value().decode())
    if message.error().code() != KafkaError._PARTITION_EOF:
        raise KafkaException(message.error())


main(*sys.argv[1:])

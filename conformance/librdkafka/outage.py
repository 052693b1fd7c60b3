"""A consumer of the group "outage" finds its coordinator and prints "ready". At the first line of standard input it
asks for its offsets, and then prints the value of the first record that it reads."""
import sys
import time

from confluent_kafka import Consumer, TopicPartition


def main(brokers: str) -> int:
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": "outage", "auto.offset.reset": "earliest"})
    consumer.list_topics("outage", timeout=30)
    consumer.committed([TopicPartition("outage", 0)], timeout=30)
    print("ready", flush=True)
    sys.stdin.readline()
    consumer.assign([TopicPartition("outage", 0)])
    deadline = time.monotonic() + 90
    while time.monotonic() < deadline:
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error():
            print(message.error(), file=sys.stderr)
        else:
            print(message.value().decode(), flush=True)
            return 0
    return 1


sys.exit(main(sys.argv[1]))

"""share.py TOPIC MODE... runs a share consumer for each mode, until its input ends. See share_test.go."""
import os
import sys
import threading
import traceback

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

from connection import settings

stopping = threading.Event()


def verdict(offset: int, count: int) -> AcknowledgeType:
    if offset == 13 or offset % 100 == 11 and count == 1:
        return AcknowledgeType.RELEASE
    return AcknowledgeType.REJECT if offset % 100 == 12 else AcknowledgeType.ACCEPT


def consume(topic: str, mode: str) -> None:
    with ShareConsumer(settings(group_id=f"librdkafka-{mode}", share_acknowledgement_mode=mode)) as consumer:
        consumer.subscribe([topic])
        while not stopping.is_set():
            for message in consumer.poll(0.1):
                if message.error():
                    raise KafkaException(message.error())
                os.write(1, f"delivery {mode} {message.value().decode()} {message.delivery_count()}\n".encode())
                if mode == "explicit":
                    consumer.acknowledge(message, verdict(message.offset(), message.delivery_count()))


def fail(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main(topic: str, *modes: str) -> None:
    threading.excepthook = fail
    for mode in modes:
        threading.Thread(target=consume, args=(topic, mode)).start()
    sys.stdin.read()
    stopping.set()


main(*sys.argv[1:])

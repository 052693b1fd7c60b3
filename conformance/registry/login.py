"""Prints the status of registering a schema in each subject. Usage: login.py URL CA USER:PASSWORD SUBJECT..."""

import sys

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.error import SchemaRegistryError

if __name__ == "__main__":
    url, ca, login, *subjects = sys.argv[1:]
    client = SchemaRegistryClient({"url": url, "ssl.ca.location": ca, "basic.auth.user.info": login})
    for subject in subjects:
        try:
            client.register_schema(subject, Schema('"int"'))
            print(200)
        except SchemaRegistryError as e:
            print(e.http_status_code)

"""Makes every call that the registry serves through Confluent's client. Usage: client.py URL"""

import sys
from collections.abc import Callable

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, ServerConfig
from confluent_kafka.schema_registry.common.schema_registry_client import ConfigCompatibilityLevel
from confluent_kafka.schema_registry.error import SchemaRegistryError

CLIENT = SchemaRegistryClient({"url": sys.argv[1]})
V1 = Schema('{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}')
V2 = Schema(
    '{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"n","type":"int","default":0}]}'
)
BAD = Schema('{"type":"record","name":"Order","fields":[{"name":"id","type":"string"}]}')
LIST = Schema('{"type":"array","items":"Order"}', references=[SchemaReference("Order", "orders-value", 1)])


def sr() -> SchemaRegistryClient:
    """Returns the client with empty caches, which cannot answer for the server."""
    CLIENT.clear_caches()
    return CLIENT


def same(got: object, want: object) -> None:
    assert got == want, f"got {got!r}, want {want!r}"


def refused(code: int, call: Callable[[], object]) -> None:
    try:
        call()
    except SchemaRegistryError as e:
        same(e.error_code, code)
    else:
        raise AssertionError(f"no error {code}")


def register_and_read() -> None:
    same(sorted(sr().get_schema_types()), ["AVRO", "JSON", "PROTOBUF"])
    same(sr().get_contexts(), ["."])
    same(sr().get_subjects(), [])
    first = sr().register_schema_full_response("orders-value", V1)
    same((first.schema_id, first.version), (1, 1))
    same(sr().register_schema("orders-value", V2, normalize_schemas=True), 2)
    same(sr().register_schema("a/b c", V1), 1)
    same(sr().register_schema("lists", LIST), 3)
    refused(409, lambda: sr().register_schema("orders-value", BAD))
    refused(42201, lambda: sr().register_schema("x", Schema("{")))
    same(sr().get_schema(3), LIST)
    same(sr().get_schema(1, "orders-value"), V1)
    same(sr().get_schema_by_guid(str(first.guid)), V1)
    refused(40403, lambda: sr().get_schema(99))
    same(sr().get_subjects_by_schema_id(1), ["a/b c", "orders-value"])
    same([(v.subject, v.version) for v in sr().get_schema_versions(2)], [("orders-value", 2)])
    same(sr().lookup_schema("orders-value", V2).version, 2)
    same(sr().get_subjects(subject_prefix="o"), ["orders-value"])
    same(sr().get_subjects(offset=1, limit=1), ["lists"])
    same(sr().get_versions("orders-value"), [1, 2])
    same(sr().get_latest_version("orders-value").schema, V2)
    same(sr().get_version("a/b c", 1).guid, first.guid)
    same(sr().get_referenced_by("orders-value", 1), [3])
    refused(404, lambda: sr().get_associations_by_resource_name("orders", "-"))


def levels() -> None:
    same(sr().get_compatibility(), "BACKWARD")
    same(sr().test_compatibility("orders-value", V1), True)
    same(sr().test_compatibility("orders-value", BAD, version=1, verbose=True), False)
    same(sr().test_compatibility_all_versions("orders-value", BAD), False)
    for level in ConfigCompatibilityLevel:
        sr().set_compatibility("orders-value", level.value)
        same(sr().get_compatibility("orders-value"), level.value)
        same(sr().test_compatibility_all_versions("orders-value", BAD), level.value == "NONE")
    sr().delete_config("orders-value")
    refused(40408, lambda: sr().get_config("orders-value"))
    sr().set_config(config=ServerConfig(compatibility=ConfigCompatibilityLevel.FULL))
    same(sr().get_config().compatibility_level, ConfigCompatibilityLevel.FULL)
    same(sr().delete_config().compatibility_level, ConfigCompatibilityLevel.FULL)


def modes() -> None:
    same(sr().get_global_mode(), "READWRITE")
    same(sr().update_mode("lists", "READONLY"), "READONLY")
    same(sr().get_mode("lists"), "READONLY")
    refused(42205, lambda: sr().delete_subject("lists"))
    same(sr().delete_mode("lists"), "READONLY")
    refused(42205, lambda: sr().update_global_mode("IMPORT"))
    same(sr().update_global_mode("IMPORT", force=True), "IMPORT")
    sr().update_global_mode("READWRITE")


def deletes() -> None:
    refused(42206, lambda: sr().delete_version("orders-value", 1))
    same(sr().delete_version("orders-value", 2), 2)
    same(sr().get_versions("orders-value", deleted_only=True), [2])
    same(sr().get_version("orders-value", 2, deleted=True).schema, V2)
    same(sr().lookup_schema("orders-value", V2, deleted=True).schema_id, 2)
    same(sr().get_schema(2), V2)
    same(sr().delete_version("orders-value", 2, permanent=True), 2)
    same(sr().delete_subject("lists"), [1])
    same(sr().get_subjects(deleted_only=True), ["lists"])
    same(sr().delete_subject("lists", permanent=True), [1])
    refused(40403, lambda: sr().get_schema(3))
    same(sr().register_schema("new", BAD), 4)


if __name__ == "__main__":
    register_and_read()
    levels()
    modes()
    deletes()

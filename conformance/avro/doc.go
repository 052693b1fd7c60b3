// Package avro tests the format avro against other people's clients: Confluent's Python serializers,
// through a node and its registry, and fastavro for container files.
package avro

// Package protobuf tests the formats protobuf and json_schema against Confluent's Python serializers and
// deserializers, in both directions, through a node and its registry. It needs python3.
package protobuf

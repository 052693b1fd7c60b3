// Package connect runs Kafka Connect and MirrorMaker 2 against a node. It has only tests, which need java and mvn.
package connect

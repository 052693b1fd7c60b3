// Package registry tests the built-in schema registry with Confluent's Python client, and on a cluster
// whose nodes are killed.
package registry

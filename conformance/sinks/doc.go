// Package sinks tests the sinks postgres, clickhouse and http on PostgreSQL, on ClickHouse's engine behind
// clickhouse.py, and on a receiver in Go. Most tests hand deliveries to a sink; those named Survives run workers.
package sinks

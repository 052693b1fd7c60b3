// Package sinks tests the sinks postgres, mysql, clickhouse and http on PostgreSQL, on MySQL and MariaDB, on ClickHouse's
// engine behind clickhouse.py, and on a receiver in Go. Most tests hand deliveries to a sink; those named Survives run workers.
package sinks

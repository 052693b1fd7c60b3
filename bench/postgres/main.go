// Command postgres measures the source and sink on PostgreSQL. It takes a superuser's URL of a scratch server:
//
//	go run ./bench/postgres -url postgres://postgres@127.0.0.1/scratch
//
// It needs psql, pgbench and pg_recvlogical, wal_level = logical and track_commit_timestamp = on.
package main

import "github.com/millrace/millrace/bench/internal/database"

func main() { database.Main() }

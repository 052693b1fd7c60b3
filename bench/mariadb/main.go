// Command mariadb measures the source and sink on MariaDB. It takes a superuser's URL of a scratch server:
//
//	go run ./bench/mariadb -url mariadb://root@127.0.0.1/scratch
//
// It needs mariadb, mariadb-dump and mariadb-binlog, and the settings of docs/guide/mysql.md. The binlog keeps the rows.
package main

import "github.com/millrace/millrace/bench/internal/database"

func main() { database.Main() }

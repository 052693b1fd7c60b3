// Package pgclients runs PostgreSQL's clients against --sql-listen and against PostgreSQL, which have the same tables, and
// compares what they print. Millrace serves as one node, as three, and as a worker on Apache Kafka. Other tests ask about
// results while those change, and try logins, rights and limits.
// TestSuperset compares a real Superset with millrace query.
//
// # Scripts
//
// Each file scripts/CLIENT_NAME.EXT is the subtest CLIENT/NAME. Its extension says what runs it: .sql for psql, .py, .java
// or .js. A script for pgx is a function in goScripts. PGHOST, PGPORT, PGUSER and PGDATABASE name the server, whose tables
// are those of testdata/shop.yaml and testdata/shop.sql.
//
// A script prints checks. Each begins with a line "== NAME", and must be the same on both servers. The file
// scripts/CLIENT_NAME.differences has the exceptions: a reason after "#", and then checks as Millrace prints them.
//
//	go test ./pgclients -run TestOneNode/psql -v -pgclients.print
package pgclients

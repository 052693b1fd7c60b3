// Package queries tests millrace query and the console's routes for results through the binary. DuckDB is the oracle
// for random queries, and Prometheus scrapes tables. The packages pipelines and lake query Apache Kafka and S3.
package queries

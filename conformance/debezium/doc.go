// Package debezium runs Debezium's embedded engine against PostgreSQL, feeds what it writes to a
// pipeline, and has PostgreSQL compare the pipeline's tables with its own.
package debezium

// Package iceberg tests the iceberg sink on MinIO with a catalog of Iceberg's own Java code, and on SeaweedFS with its
// catalog. PyIceberg, DuckDB and Iceberg's Java library read the tables, and PyIceberg writes beside the sink.
//
// The folder java has that catalog and reader, and peers.py runs the other two. All tests of a store share its processes.
package iceberg

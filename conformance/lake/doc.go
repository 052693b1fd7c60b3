// Package lake tests Parquet and the connectors s3, directory and file against MinIO, SeaweedFS, DuckDB and
// pyarrow. peers.py runs the last two; DuckDB reads local copies, since S3 would need an extension.
package lake

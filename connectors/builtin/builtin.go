// Package builtin registers every connector and format that ships with Millrace, and the verb lookup.
package builtin

import (
	_ "github.com/millrace/millrace/connectors/clickhouse"
	_ "github.com/millrace/millrace/connectors/codec/avro"
	_ "github.com/millrace/millrace/connectors/codec/jsonschema"
	_ "github.com/millrace/millrace/connectors/codec/parquet"
	_ "github.com/millrace/millrace/connectors/codec/protobuf"
	_ "github.com/millrace/millrace/connectors/directory"
	_ "github.com/millrace/millrace/connectors/file"
	_ "github.com/millrace/millrace/connectors/generate"
	_ "github.com/millrace/millrace/connectors/httplookup"
	_ "github.com/millrace/millrace/connectors/httpsource"
	_ "github.com/millrace/millrace/connectors/iceberg"
	_ "github.com/millrace/millrace/connectors/mqtt"
	_ "github.com/millrace/millrace/connectors/mysql"
	_ "github.com/millrace/millrace/connectors/mysqlsink"
	_ "github.com/millrace/millrace/connectors/pgsink"
	_ "github.com/millrace/millrace/connectors/postgres"
	_ "github.com/millrace/millrace/connectors/s3"
	_ "github.com/millrace/millrace/connectors/stdout"
	_ "github.com/millrace/millrace/connectors/topic"
	_ "github.com/millrace/millrace/connectors/webhook"
	_ "github.com/millrace/millrace/internal/program"
)

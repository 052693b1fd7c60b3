package table

import (
	"encoding/json"
	"fmt"
)

// The field IDs of a manifest's entries.
const (
	entryStatus       = 0
	entrySnapshot     = 1
	entryFile         = 2
	entrySequence     = 3
	entryFileSequence = 4

	filePath      = 100
	fileFormat    = 101
	filePartition = 102
	fileRows      = 103
	fileBytes     = 104
	fileSizes     = 108
	fileValues    = 109
	fileNulls     = 110
	fileLows      = 125
	fileHighs     = 128
	fileSplits    = 132
	fileContent   = 134
	fileNaNs      = 137
)

// The field IDs of a manifest list.
const (
	manifestPath        = 500
	manifestBytes       = 501
	manifestSpec        = 502
	manifestSnapshot    = 503
	manifestRanges      = 507
	manifestSequence    = 515
	manifestMinSequence = 516
	manifestContent     = 517

	rangeHasNull = 509
	rangeLow     = 510
	rangeHigh    = 511
	rangeHasNaN  = 518
)

// The field IDs of a manifest's counts, by the status of the entries.
var (
	manifestFiles = [...]int{added: 504, existing: 505, deleted: 506}
	manifestRows  = [...]int{added: 512, existing: 513, deleted: 514}
)

func listSchema() string {
	return toJSON(record("manifest_file",
		required(manifestPath, "manifest_path", "string"),
		required(manifestBytes, "manifest_length", "long"),
		required(manifestSpec, "partition_spec_id", "int"),
		required(manifestContent, "content", "int"),
		required(manifestSequence, "sequence_number", "long"),
		required(manifestMinSequence, "min_sequence_number", "long"),
		required(manifestSnapshot, "added_snapshot_id", "long"),
		required(manifestFiles[added], "added_files_count", "int"),
		required(manifestFiles[existing], "existing_files_count", "int"),
		required(manifestFiles[deleted], "deleted_files_count", "int"),
		required(manifestRows[added], "added_rows_count", "long"),
		required(manifestRows[existing], "existing_rows_count", "long"),
		required(manifestRows[deleted], "deleted_rows_count", "long"),
		optional(manifestRanges, "partitions", array(508, record("r508",
			required(rangeHasNull, "contains_null", "boolean"),
			optional(rangeHasNaN, "contains_nan", "boolean"),
			optional(rangeLow, "lower_bound", "bytes"),
			optional(rangeHigh, "upper_bound", "bytes")))),
		optional(519, "key_metadata", "bytes")))
}

func manifestSchema(partition []object) string {
	return toJSON(record("manifest_entry",
		required(entryStatus, "status", "int"),
		optional(entrySnapshot, "snapshot_id", "long"),
		optional(entrySequence, "sequence_number", "long"),
		optional(entryFileSequence, "file_sequence_number", "long"),
		required(entryFile, "data_file", record("r2",
			required(fileContent, "content", "int"),
			required(filePath, "file_path", "string"),
			required(fileFormat, "file_format", "string"),
			required(filePartition, "partition", record("r102", partition...)),
			required(fileRows, "record_count", "long"),
			required(fileBytes, "file_size_in_bytes", "long"),
			optional(fileSizes, "column_sizes", byColumn(117, "long")),
			optional(fileValues, "value_counts", byColumn(119, "long")),
			optional(fileNulls, "null_value_counts", byColumn(121, "long")),
			optional(fileNaNs, "nan_value_counts", byColumn(138, "long")),
			optional(fileLows, "lower_bounds", byColumn(126, "bytes")),
			optional(fileHighs, "upper_bounds", byColumn(129, "bytes")),
			optional(131, "key_metadata", "bytes"),
			optional(fileSplits, "split_offsets", array(133, "long")),
			optional(135, "equality_ids", array(136, "int")),
			optional(140, "sort_order_id", "int")))))
}

// avroType returns the type of a partition field, or nil. Readers disagree on the order of floats and UUIDs.
func avroType(t Type, id int) any {
	switch t.Kind {
	case Boolean, Int, Long, String:
		return t.Kind
	case Binary:
		return "bytes"
	case Date:
		return object{"type": "int", "logicalType": "date"}
	case Timestamp, TimestampTZ:
		return object{"type": "long", "logicalType": "timestamp-micros", "adjust-to-utc": t.Kind == TimestampTZ}
	case Decimal:
		return object{"type": "fixed", "name": fmt.Sprint("decimal_", id), "size": t.DecimalBytes(), "logicalType": "decimal", "precision": t.Digits, "scale": t.Scale}
	}
	return nil
}

type object = map[string]any

func record(name string, fields ...object) object {
	return object{"type": "record", "name": name, "fields": append([]object{}, fields...)}
}

func required(id int, name string, typ any) object {
	return object{"field-id": id, "name": name, "type": typ}
}

func optional(id int, name string, typ any) object {
	return object{"field-id": id, "name": name, "type": []any{"null", typ}, "default": nil}
}

func array(elementID int, typ any) object {
	return object{"type": "array", "element-id": elementID, "items": typ}
}

func byColumn(keyID int, typ string) object {
	pair := record(fmt.Sprintf("k%d_v%d", keyID, keyID+1), required(keyID, "key", "int"), required(keyID+1, "value", typ))
	return object{"type": "array", "logicalType": "map", "items": pair}
}

func toJSON(v any) string {
	text, _ := json.Marshal(v) // no type of this package can fail
	return string(text)
}

// as returns a value of a record, or zero if it is null or has another type.
func as[T any](v any) T {
	t, _ := v.(T)
	return t
}

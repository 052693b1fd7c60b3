package table

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors/codec/avro"
	"github.com/millrace/millrace/connectors/codec/parquet"
	"github.com/millrace/millrace/connectors/internal/fit"
)

// boundRunes is the length to which the bounds of text are shortened. It keeps a UUID with a short prefix whole.
const boundRunes = 48

// DataFile is what a manifest says of a file.
type DataFile struct {
	record   avro.Record
	manifest string // the path of the one that lists it; "" for a new file
}

// NewDataFile describes a Parquet file that was written with a schema.
func NewDataFile(path string, schema *Schema, p Partition, s parquet.Summary) DataFile {
	var splits []any
	for _, offset := range s.Groups {
		splits = append(splits, offset)
	}
	sizes := avro.Record{}
	values := avro.Record{}
	nulls := avro.Record{}
	nans := avro.Record{}
	lows := avro.Record{}
	highs := avro.Record{}
	for _, c := range s.Columns {
		sizes[c.ID] = c.Bytes
		values[c.ID] = s.Rows
		nulls[c.ID] = c.Nulls
		t := schema.Fields.Find(c.ID).Type
		if t.Kind == Float || t.Kind == Double {
			nans[c.ID] = c.NaNs
		}
		if low, high := bounds(t, c.Low, c.High); high != nil {
			lows[c.ID], highs[c.ID] = low, high
		}
	}
	return DataFile{record: avro.Record{
		fileContent: int64(0), filePath: path, fileFormat: "PARQUET", filePartition: p, fileRows: s.Rows, fileBytes: s.Bytes, fileSplits: splits,
		fileSizes: sizes, fileValues: values, fileNulls: nulls, fileNaNs: nans, fileLows: lows, fileHighs: highs,
	}}
}

// Path returns the file's URL.
func (f DataFile) Path() string { return as[string](f.record[filePath]) }

// IsParquet reports whether the file has that format.
func (f DataFile) IsParquet() bool {
	return strings.EqualFold(as[string](f.record[fileFormat]), "parquet")
}

// Bytes returns the file's size.
func (f DataFile) Bytes() int64 { return as[int64](f.record[fileBytes]) }

// Rows returns the number of its rows.
func (f DataFile) Rows() int64 { return as[int64](f.record[fileRows]) }

// Bounds returns those of a field, in the format's binary form. Either is nil if it is unknown.
func (f DataFile) Bounds(id int) (low, high []byte) {
	return as[[]byte](as[avro.Record](f.record[fileLows])[id]), as[[]byte](as[avro.Record](f.record[fileHighs])[id])
}

// MayHaveNulls reports whether a field can be null in the file.
func (f DataFile) MayHaveNulls(id int) bool {
	return as[avro.Record](f.record[fileNulls])[id] != int64(0)
}

// bounds turns Parquet's bounds into Iceberg's. The upper one is nil if there are none.
func bounds(t Type, low, high []byte) (_, _ []byte) {
	switch {
	case high == nil, t.Kind == String && !(utf8.Valid(low) && utf8.Valid(high)):
		return nil, nil
	case t.Kind == String:
		return []byte(string(firstRunes(low))), roundUp(high)
	case t.Kind == Decimal:
		if len(low) <= 8 { // an integer of Parquet's
			slices.Reverse(low)
			slices.Reverse(high)
		}
		return fit.TrimSigned(low), fit.TrimSigned(high)
	}
	return low, high
}

func firstRunes(text []byte) []rune {
	runes := []rune(string(text[:min(len(text), boundRunes*utf8.UTFMax)]))
	return runes[:min(len(runes), boundRunes)]
}

// roundUp returns a short text that does not sort before the given one, or nil.
func roundUp(text []byte) []byte {
	if utf8.RuneCount(text) <= boundRunes {
		return text
	}
	runes := firstRunes(text)
	for i, r := range slices.Backward(runes) {
		if utf8.ValidRune(r + 1) {
			return []byte(string(append(runes[:i], r+1)))
		}
	}
	return nil
}

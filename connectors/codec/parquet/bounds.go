package parquet

import (
	"bytes"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/operators/columnar"
)

// maxBoundBytes is the longest text that statistics hold.
const maxBoundBytes = 256

// chunkBounds returns the bounds by which readers skip a row group, or nil, and keeps them for those of the file.
func (l *leafBuffer) chunkBounds(v *columnar.Buffer) (low, high []byte) {
	low, high, nans := l.bounds(v, l.extremes)
	l.nans += nans
	if nans > 0 || max(len(low), len(high)) > maxBoundBytes {
		return nil, nil
	}
	return low, high
}

// bounds appends the lowest and highest value to extremes, and returns them as statistics hold them. It leaves NaN
// out. They are nil for bools, json and bytes, and without a value.
func (l *leafBuffer) bounds(v, extremes *columnar.Buffer) (low, high []byte, nans int64) {
	at := extremes.Len()
	switch {
	case v.Len() == 0:
	case len(v.I64) > 0:
		extremes.AppendInt64(slices.Min(v.I64))
		extremes.AppendInt64(slices.Max(v.I64))
	case len(v.F64) > 0:
		nans = floatExtremes(v.F64, extremes)
	case v.Type.Kind == columnar.String:
		bytesExtremes(v, extremes, bytes.Compare)
	case l.given.Digits > 0:
		bytesExtremes(v, extremes, fit.CompareSigned)
	}
	if extremes.Len() == at {
		return nil, nil, nans
	}
	low, high = l.appendPlain(nil, extremes, at, at+1), l.appendPlain(nil, extremes, at+1, at+2)
	if l.physical == format.ByteArray { // without their lengths
		low, high = low[4:], high[4:]
	}
	return low, high, nans
}

func floatExtremes(values []float64, extremes *columnar.Buffer) (nans int64) {
	low, high := math.Inf(1), math.Inf(-1)
	for _, f := range values {
		if math.IsNaN(f) {
			nans++
		} else {
			low, high = min(low, f), max(high, f)
		}
	}
	if low == 0 { // the format wants the bounds to include both zeros
		low = math.Copysign(0, -1)
	}
	if high == 0 {
		high = 0
	}
	if low <= high {
		extremes.AppendFloat64(low)
		extremes.AppendFloat64(high)
	}
	return nans
}

func bytesExtremes(v, extremes *columnar.Buffer, compare func(a, b []byte) int) {
	low, high := bytesAt(v, 0), bytesAt(v, 0)
	for i := range v.Len() {
		if value := bytesAt(v, i); compare(value, low) < 0 {
			low = value
		} else if compare(value, high) > 0 {
			high = value
		}
	}
	extremes.AppendBytes(low)
	extremes.AppendBytes(high)
}

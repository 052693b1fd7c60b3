package parquet

import (
	"encoding/binary"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/contract/skipping"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// zoneSlack exceeds the difference between any two offsets of a zone. Where clocks jump, a later wall time can be an
// earlier instant.
const zoneSlack = 2 * calendar.Day

// footerStatistics is the part of format.FileMetaData that only skipping needs.
type footerStatistics struct {
	Groups []struct {
		Chunks []struct {
			Meta struct {
				Statistics statistics `thrift:"12,optional"`
			} `thrift:"3,required"`
		} `thrift:"1,required"`
	} `thrift:"4,required"`
	Orders []struct {
		ByType *struct{} `thrift:"1,optional"`
	} `thrift:"7,optional"`
}

// statistics is format.Statistics, which cannot tell a missing count of nulls from 0.
type statistics struct {
	SignedMax []byte `thrift:"1,optional"`
	SignedMin []byte `thrift:"2,optional"`
	Nulls     *int64 `thrift:"3,optional"`
	Max       []byte `thrift:"5,optional"`
	Min       []byte `thrift:"6,optional"`
}

// chunkRange is a result of skipping.Ranges.
type chunkRange struct {
	low, high    int64
	nulls, known bool
}

// SkipGroups implements skipping.Reader.
func (r *reader) SkipGroups(skip skipping.Decider) (err error) {
	defer recoverTo(&err)
	f := r.fetcher.file
	encoded, err := f.encodedFooter()
	if err != nil {
		return err
	}
	var meta footerStatistics
	if _, err := unmarshal(encoded, &meta); err != nil {
		return nil // the rows can be read without statistics
	}
	chunks := map[*cursor]chunkRange{}
	ranges := func(name string) (low, high int64, nulls, known bool) {
		var c chunkRange
		if i := r.batch.Schema.Index(name); i >= 0 {
			c = chunks[r.columns[i].cursor]
		}
		return c.low, c.high, c.nulls, c.known
	}
	f.skipped = map[int]bool{}
	for i, g := range f.groups {
		fits := true
		for _, c := range r.cursors {
			chunks[c] = c.rangeOf(meta.of(i, c.leaf), g.Rows)
			fits = fits && c.plain.conversion.cannotFail(chunks[c])
		}
		f.skipped[i] = fits && skip(g.Rows, ranges)
	}
	return nil
}

func (r *reader) passSkippedGroups() {
	for r.fetcher.skipped[r.group] {
		left := r.fetcher.groups[r.group].Rows - r.inGroup
		r.row += left
		r.inGroup += left
		r.passFinishedGroups()
	}
}

// of returns the statistics of a chunk of integers, with Min and Max in the order of its type, or nil.
func (m *footerStatistics) of(group int, leaf *node) statistics {
	s := m.Groups[group].Chunks[leaf.column].Meta.Statistics
	if leaf.column >= len(m.Orders) || m.Orders[leaf.column].ByType == nil { // the format leaves them undefined
		s.Min, s.Max = nil, nil
	}
	if s.Min == nil && leaf.typ.meaning != unsigned {
		s.Min, s.Max = s.SignedMin, s.SignedMax
	}
	return s
}

// rangeOf converts the bounds of a chunk as it would its values. If the range is known, all values fit the type.
func (c *cursor) rangeOf(s statistics, rows int64) chunkRange {
	r := chunkRange{nulls: c.leaf.def > 0 && (s.Nulls == nil || *s.Nulls != 0)}
	if r.nulls && c.leaf.rep == 0 && s.Nulls != nil && *s.Nulls == rows && s.Min == nil {
		r.known = true // any bounds hold for no values
		return r
	}
	low, hasLow := c.plain.conversion.bound(s.Min)
	high, hasHigh := c.plain.conversion.bound(s.Max)
	r.low, r.high = low, high
	r.known = hasLow && hasHigh && low <= high
	if from := c.leaf.typ; c.plain.conversion.to.Kind == columnar.Timestamp && !c.plain.conversion.utc && (from.local || from.meaning == date) {
		r.low, r.high = low-zoneSlack, high+zoneSlack
	}
	return r
}

// bound converts a minimum or maximum, if values between two such bounds keep their order.
func (c *conversion) bound(plain []byte) (_ int64, ok bool) {
	if c.from.stored().Kind != columnar.Int64 || len(plain) != c.from.width || len(plain) == 0 {
		return 0, false
	}
	n := int64(int32(binary.LittleEndian.Uint32(plain)))
	if len(plain) == 8 {
		n = int64(binary.LittleEndian.Uint64(plain))
	}
	converted := columnar.NewBuffer(c.to, 1)
	if !c.keepsOrder(n) || c.one(converted, &columnar.Buffer{I64: []int64{n}}, 0) != nil {
		return 0, false
	}
	return converted.I64[0], true
}

func (c *conversion) keepsOrder(bound int64) bool {
	switch from, to := c.from.meaning, c.to.Kind; {
	case from == timestamp || from == date:
		return to == columnar.Timestamp || to == columnar.Date || to == columnar.Int64
	case from != signed && from != unsigned:
		return false
	case to == columnar.Timestamp: // other numbers can spell a date, or be refused
		micros, err := fit.Micros(bound, c.to.Unit)
		return err == nil && fit.PlausibleFrom <= micros && micros < fit.PlausibleEnd
	}
	return c.to.Kind == columnar.Int64
}

// cannotFail reports whether all values of a chunk fit the type, provided that they are valid for the file's own type.
func (c *conversion) cannotFail(r chunkRange) bool {
	switch from := c.from.meaning; {
	case r.nulls && !c.to.Nullable, c.quotes: // the type of a part of a JSON value says nothing of the whole
		return false
	case r.known, c.to.Kind == columnar.String && (from == signed || from == unsigned):
		return true
	case from == unsigned, from == timestamp, from == date, from == decimal && c.from.digits > columnar.DecimalDigits:
		return false // the file's type holds more than ours
	}
	natural := c.from.natural()
	return c.to.Kind == natural.Kind && c.to.Scale == natural.Scale
}

var _ skipping.Reader = (*reader)(nil)

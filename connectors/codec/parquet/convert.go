package parquet

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// maxDecimalBytes is twice what the widest decimals need.
const maxDecimalBytes = 64

// julianEpoch is the Julian day of 1970-01-01.
const julianEpoch = 2_440_588

// accepted lists the kinds that a meaning can be declared as, besides json.
var accepted = func() map[meaning][]columnar.Kind {
	numbers := []columnar.Kind{columnar.Int64, columnar.Float64, columnar.Decimal, columnar.String}
	integers := append(slices.Clip(numbers), columnar.Timestamp, columnar.Date)
	times, bytes := []columnar.Kind{columnar.Timestamp, columnar.String, columnar.Int64}, []columnar.Kind{columnar.String, columnar.Bytes}
	return map[meaning][]columnar.Kind{
		boolean: {columnar.Bool},
		signed:  integers, unsigned: integers, floating: numbers, half: numbers, decimal: numbers,
		timestamp: times, date: append(slices.Clip(times), columnar.Date), int96: times[:2], timeOfDay: times[1:],
		text: append(slices.Clip(bytes), columnar.Date), jsonText: bytes, uuidBytes: bytes, rawBytes: bytes,
	}
}()

// conversion turns the stored values of a leaf into those of a declared type.
type conversion struct {
	from    *leafType
	to      columnar.Type
	utc     bool // times without a zone are in UTC
	fitter  *fit.Fitter
	instant *columnar.Buffer // a time on its way to text
	// quotes is set within a larger JSON value, where text is a string. A json column takes it as JSON.
	quotes       bool
	text, quoted []byte
}

// newConversion returns nil if no value of the leaf could fit the type.
func newConversion(from *leafType, to columnar.Type, zone *time.Location, fitter *fit.Fitter) *conversion {
	asBytes := from.unscaled && to.Kind == columnar.Bytes
	if to.Kind != columnar.JSON && !asBytes && from.meaning != alwaysNull && !slices.Contains(accepted[from.meaning], to.Kind) {
		return nil
	}
	return &conversion{from: from, to: to, utc: zone == nil || zone == time.UTC, fitter: fitter,
		instant: columnar.NewBuffer(columnar.Type{Kind: columnar.Timestamp}, 1)}
}

// unchanged reports whether all stored values are already those of the type, as in most files.
func (c *conversion) unchanged(v *columnar.Buffer) bool {
	switch from, to := c.from, c.to.Kind; {
	case from.meaning == boolean && to == columnar.Bool, from.meaning == signed && to == columnar.Int64, from.meaning == floating && to == columnar.Float64:
		return true
	case from.meaning == timestamp && to == columnar.Timestamp:
		return from.unit == columnar.Microsecond && (!from.local || c.utc) && allWithin(v.I64, 1<<61)
	case from.meaning == decimal && to == columnar.Decimal:
		return v.Type.Kind == columnar.Int64 && from.scale == int(c.to.Scale) && allWithin(v.I64, columnar.MaxDecimal)
	case from.meaning == text || from.meaning == rawBytes:
		return to == columnar.Bytes || to == columnar.String && allUTF8(v)
	}
	return false
}

func allWithin(numbers []int64, limit int64) bool {
	var highest uint64
	for _, n := range numbers {
		highest = max(highest, uint64(n+limit))
	}
	return highest <= uint64(2*limit)
}

func allUTF8(v *columnar.Buffer) bool {
	for _, start := range v.Off {
		if int(start) < len(v.Data) && !utf8.RuneStart(v.Data[start]) {
			return false
		}
	}
	return utf8.Valid(v.Data)
}

// one appends a stored value, or nothing if it does not fit.
func (c *conversion) one(dst, src *columnar.Buffer, i int) error {
	switch c.from.meaning {
	case boolean:
		dst.AppendString(strconv.FormatBool(src.I64[i]&1 == 1)) // as JSON; see values.appendBools
		return nil
	case signed:
		return c.fitter.Int(dst, src.I64[i])
	case unsigned:
		return c.fitter.Uint(dst, uint64(src.I64[i])&(1<<(8*c.from.width)-1))
	case floating:
		return c.fitter.Float(dst, src.F64[i], 8*c.from.width)
	case half:
		return c.fitter.Float(dst, float16(binary.LittleEndian.Uint16(bytesAt(src, i))), 64)
	case decimal:
		return c.decimal(dst, src, i)
	case timestamp, date, int96:
		return c.time(dst, src, i)
	case timeOfDay:
		return c.timeOfDay(dst, src.I64[i])
	case alwaysNull:
		return fmt.Errorf("a value in a column of the type %s", c.from)
	}
	return c.bytes(dst, bytesAt(src, i))
}

func (c *conversion) decimal(dst, src *columnar.Buffer, i int) error {
	var unscaled []byte
	if src.Type.Kind == columnar.Int64 {
		c.text = binary.BigEndian.AppendUint64(c.text[:0], uint64(src.I64[i]))
		unscaled = c.text
	} else {
		unscaled = bytesAt(src, i)
	}
	switch n := len(unscaled); {
	case n > maxDecimalBytes:
		return fmt.Errorf("a decimal has %d bytes, and the limit is %d", n, maxDecimalBytes)
	case c.to.Kind != columnar.Bytes:
		return c.fitter.Decimal(dst, unscaled, c.from.scale)
	case n == 0 || n > WideDecimalBytes:
		return fmt.Errorf("a decimal has %d bytes, and not 1 to %d", n, WideDecimalBytes)
	}
	c.quoted = fit.AppendSigned(c.quoted[:0], unscaled, WideDecimalBytes)
	dst.AppendBytes(c.quoted)
	return nil
}

func (c *conversion) time(dst, src *columnar.Buffer, i int) (err error) {
	switch {
	case c.to.Kind == columnar.Timestamp || c.to.Kind == columnar.Date || c.to.Kind == columnar.Int64:
		return c.instantOf(dst, src, i)
	case c.from.meaning == date: // as text it needs no zone
		if c.text, err = fit.AppendTime(c.text[:0], max(min(src.I64[i], 1e7), -1e7)*calendar.Day); err != nil {
			return err
		}
		return c.spelled(dst, c.text[:len(time.DateOnly)])
	}
	c.instant.Reset(c.instant.Type)
	if err := c.instantOf(c.instant, src, i); err != nil {
		return err
	}
	if c.text, err = fit.AppendTime(c.text[:0], c.instant.I64[0]); err != nil {
		return err
	}
	return c.spelled(dst, c.text)
}

func (c *conversion) instantOf(dst, src *columnar.Buffer, i int) error {
	switch {
	case c.from.meaning == date:
		return c.fitter.Date(dst, src.I64[i])
	case c.from.physical != format.Int96:
		return c.fitter.Time(dst, src.I64[i], c.from.unit, c.from.local)
	}
	value := bytesAt(src, i)
	nanos, days := int64(binary.LittleEndian.Uint64(value)), int64(int32(binary.LittleEndian.Uint32(value[8:])))-julianEpoch
	if days < -5e7 || days > 5e7 {
		return fmt.Errorf("%d days since 1970 are out of range for a timestamp", days)
	}
	return c.fitter.Time(dst, days*calendar.Day+calendar.FloorDiv(nanos, 1000), columnar.Microsecond, false)
}

func (c *conversion) timeOfDay(dst *columnar.Buffer, n int64) error {
	if c.to.Kind == columnar.Int64 {
		return c.fitter.Int(dst, n)
	}
	micros, err := fit.Micros(n, c.from.unit)
	switch {
	case err != nil || micros < 0 || micros > calendar.Day:
		return fmt.Errorf("%d %s are no time of day", n, c.from.unit)
	case micros == calendar.Day:
		return c.spelled(dst, []byte("24:00:00"))
	}
	c.text = time.UnixMicro(micros).UTC().AppendFormat(c.text[:0], "15:04:05.999999")
	return c.spelled(dst, c.text)
}

func (c *conversion) bytes(dst *columnar.Buffer, value []byte) error {
	switch from := c.from.meaning; {
	case c.to.Kind == columnar.Bytes || from == jsonText:
	case from == uuidBytes:
		return c.spelled(dst, c.uuid(value))
	case c.to.Kind == columnar.JSON && c.quotes && from == rawBytes:
		c.text = base64.StdEncoding.AppendEncode(c.text[:0], value)
		return c.spelled(dst, c.text)
	case c.to.Kind == columnar.JSON && c.quotes && utf8.Valid(value):
		return c.spelled(dst, value)
	}
	return fit.Text(dst, value)
}

func (c *conversion) uuid(value []byte) []byte {
	c.text = c.text[:0]
	for _, n := range [...]int{4, 2, 2, 2, 6} {
		c.text, value = append(hex.AppendEncode(c.text, value[:n]), '-'), value[n:]
	}
	return c.text[:len(c.text)-1]
}

// spelled appends UTF-8 to a column of strings, or as a string to one of JSON.
func (c *conversion) spelled(dst *columnar.Buffer, text []byte) error {
	if c.to.Kind == columnar.JSON {
		c.quoted = jsonscan.AppendString(c.quoted[:0], text)
		text = c.quoted
	}
	dst.AppendBytes(text)
	return nil
}

func float16(bits uint16) float64 {
	sign := 1 - 2*float64(bits>>15)
	exponent := int(bits >> 10 & 31)
	fraction := float64(bits & 1023)
	switch {
	case exponent == 0:
		return sign * math.Ldexp(fraction, -24)
	case exponent < 31:
		return sign * math.Ldexp(1024+fraction, exponent-25)
	case fraction == 0:
		return math.Inf(int(sign))
	}
	return math.NaN()
}

// checkNull returns an error unless the type allows nulls.
func checkNull(t columnar.Type) error {
	if t.Nullable {
		return nil
	}
	return fit.Null(&columnar.Buffer{Type: t})
}

//go:build unix

package binlog_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"

	"github.com/millrace/millrace/conformance/rig"
)

// sample is a type with values in SQL: its edges, and random ones.
type sample struct {
	typ    string
	values []string
}

const sampleRows = 40

type sampler struct {
	*rand.Rand
	samples []sample
}

// add takes edges with | between them. random may be nil.
func (s *sampler) add(typ, edges string, random func() string) {
	values := strings.Split(edges, "|")
	for random != nil && len(values) < sampleRows-1 {
		values = append(values, random())
	}
	s.samples = append(s.samples, sample{typ, append(values, "NULL")})
}

// text returns n random characters of an alphabet.
func (s *sampler) text(alphabet string, n int) string {
	letters, text := []rune(alphabet), make([]rune, n)
	for i := range text {
		text[i] = letters[s.IntN(len(letters))]
	}
	return string(text)
}

func (s *sampler) digits(n int) string { return s.text("00123456789", n) }

func (s *sampler) decimal(whole, scale int) string {
	return s.text("+-", 1) + "0" + s.digits(s.IntN(whole+1)) + "." + s.digits(scale)
}

func (s *sampler) double() string {
	return fmt.Sprintf("%.*e", s.IntN(18), s.NormFloat64()*math.Pow10(s.IntN(44)-22))
}

// samples returns all types of a version in a random order, since a table map counts each among its like.
func samples(version string, seed uint64) []sample {
	s := &sampler{Rand: rand.New(rand.NewPCG(seed, 0))}
	s.numbers()
	s.times()
	s.strings()
	s.json(version)
	switch version {
	case rig.MySQL9:
		s.add("vector(3)", "TO_VECTOR('[1, -2.5, 0]')", nil)
	case rig.MariaDB:
		address := func() string {
			return "X'" + strings.NewReplacer("z", "0000", "a", "000a", "b", "1b00", "f", "ffff").Replace(s.text("zzzabf", 8)) + "'"
		}
		s.add("inet6", "'::'|'::1'|'1::'|'::1.2.3.4'|'::ffff:1.2.0.0'|'1:0:2:3:4:5:6:7'", address)
		s.add("inet4", "'0.0.0.0'|'10.0.0.0'|'9.1.2.3'|'255.255.255.255'", nil)
		s.add("uuid", "'00000000-0000-0000-0000-000000000000'", func() string {
			return "'" + s.digits(12) + s.text("147", 1) + s.digits(3) + "a" + s.digits(15) + "'"
		})
		s.add("varchar(9) COLLATE utf8mb4_uca1400_as_ci", "'é'|'E'|'f'", nil)
	}
	s.Shuffle(len(s.samples), func(i, j int) { s.samples[i], s.samples[j] = s.samples[j], s.samples[i] })
	return s.samples
}

func (s *sampler) numbers() {
	for i, name := range []string{"tinyint", "smallint", "mediumint", "int", "bigint"} {
		unused := []int{56, 48, 40, 32, 0}[i]
		top := uint64(math.MaxUint64) >> unused
		s.add(name, fmt.Sprintf("0|-1|%d|-%d", top/2, top/2+1), func() string { return fmt.Sprint(int64(s.Uint64()) >> unused) })
		s.add(name+" unsigned", fmt.Sprintf("0|%d|%d", top, top-1), func() string { return fmt.Sprint(s.Uint64() >> unused) })
	}
	for _, bits := range []int{1, 9, 64} {
		s.add(fmt.Sprintf("bit(%d)", bits), "0|b'"+strings.Repeat("1", bits)+"'", func() string { return "b'" + s.text("01", bits) + "'" })
	}
	for _, size := range [][2]int{{1, 0}, {0, 5}, {8, 2}, {9, 9}, {65, 0}, {35, 30}, {1 + s.IntN(35), s.IntN(31)}} {
		top := strings.Repeat("9", size[0]) + "." + strings.Repeat("9", size[1])
		s.add(fmt.Sprintf("decimal(%d,%d)", size[0]+size[1], size[1]), "0|"+top+"|-"+top, func() string { return s.decimal(size[0], size[1]) })
	}
	s.add("bigint zerofill", "0|42|18446744073709551615", nil)
	s.add("decimal(8,2) zerofill", "0|1.5", nil)
	s.add("float", "0|-0e0|1234567.875|0.1|3.4e38|1e-45", s.double)
	s.add("double", "0|-0e0|1.7976931348623157e308|5e-324|-1.2345678901234567e-300|-1.2345678901234567e-14", s.double)
	s.add("float(7,2) zerofill", "0.1|0.11|12345.67", nil)
	s.add("double(9,3)", "0.1|-12345.678", nil)
}

func (s *sampler) times() {
	s.add("year", "0|1901|2000|2155", nil)
	s.add("date", "'0000-00-00'|'2020-00-00'|'2020-02-31'|'0001-01-01'|'9999-12-31'|'2024-02-29'", nil)
	for scale := range 7 {
		clock := func(hours int) string {
			return fmt.Sprintf("%02d:%02d:%02d.%s0'", s.IntN(hours), s.IntN(60), s.IntN(60), s.digits(scale))
		}
		moment := func() string {
			return fmt.Sprintf("'%d-%d-%d %s", 1971+s.IntN(60), 1+s.IntN(12), 1+s.IntN(28), clock(24))
		}
		s.add(fmt.Sprintf("time(%d)", scale), "0|'-838:59:59'|'838:59:59'|'-00:00:00.000001'|'-00:00:00.1'|'-00:00:01'|'100:00:00'",
			func() string { return "'" + s.text(" -", 1) + clock(200) })
		s.add(fmt.Sprintf("datetime(%d)", scale), "0|'0001-01-01'|'2020-02-31'|'9999-12-31 23:59:59.499999'", moment)
		s.add(fmt.Sprintf("timestamp(%d)", scale), "0|'1970-01-01 00:00:01'|'1970-01-01 00:00:00.1'|'2038-01-19 03:14:07'", moment)
	}
}

func (s *sampler) strings() {
	text := func() string { return "'" + s.text("aAáäbzß€Ж😀 \t\x00\\\"", s.IntN(6)) + "'" }
	for _, charset := range strings.Fields("utf8mb4 utf8mb3 latin1 ascii ucs2 utf16 utf16le utf32") {
		s.add("char(5) CHARSET "+charset, "''|'a  '", text)
		s.add("varchar(70) CHARSET "+charset, "''|'a  '|''''", text)
		s.add("enum('z', 'é', 'a''b') CHARSET "+charset, "1|2|3|'unknown'", nil)
	}
	all := make([]byte, 256)
	for i := range all {
		all[i] = byte(i)
	}
	for _, charset := range strings.Fields(`armscii8 ascii cp1250 cp1251 cp1256 cp1257 cp850 cp852 cp866 dec8 geostd8 greek hebrew hp8 keybcs2
		koi8r koi8u latin1 latin2 latin5 latin7 macce macroman swe7 tis620`) {
		s.add("text CHARSET "+charset, fmt.Sprintf("X'%x'", all), nil)
	}
	for _, typ := range []string{"char(255)", "varchar(9) COLLATE utf8mb4_bin", "varchar(9) COLLATE latin1_german2_ci", "tinytext", "mediumtext", "longtext",
		"binary(4)", "binary(255)", "varbinary(9)", "varbinary(300)", "tinyblob", "blob", "mediumblob", "longblob"} {
		s.add(typ, "''|X'6100'|'a   '|REPEAT('é', 255)", text)
	}
	labels := func(n int) string {
		var all []string
		for i := range n {
			all = append(all, fmt.Sprintf("'l%d'", n-i))
		}
		return strings.Join(all, ",")
	}
	s.add("enum("+labels(300)+")", "1|256|300", nil)
	s.add(`enum('😀', 'a\b', '2', '1')`, "1|2|3|4", nil)
	s.add("set("+labels(64)+")", "0|1|5|'l1'|'l1,l2'", nil)
	s.add("set('z', 'é', 'a') CHARSET latin1", "0|1|2|3|4|7", nil)
	s.add("set('', 'a')", "0|1|2|3", nil)
	s.add("geometry", "ST_GeomFromText('LINESTRING(0 0, 1 2)')|ST_GeomFromText('POINT(1 2)', 4326)", nil)
	s.add("point", "POINT(1, 0)", nil)
}

func (s *sampler) json(version string) {
	s.add("json", `'null'|'true'|'""'|'{}'|'[]'|'-1'|'{"bb": [1, {"": null}], "a": false, "é\n": "\u0000\u001f\u007f\b\f\r\t\"\\/😀\u2028"}'|`+
		`'[32767, -32768, 65535, 65536, -2147483648, 4294967295, -9223372036854775808, 18446744073709551615]'|`+
		`'[0.0, -0.0, 1.0, 1e14, 1e15, 1e-15, 1e-16, 1234567890123456.7, 1234567890123456e0, -1.2345678901234567e-15, 1e308, 5e-324]'|`+
		`JSON_OBJECT('a', JSON_ARRAY(REPEAT('x', 70000), -70000, -1, true, CAST(70000 AS UNSIGNED)), 'b', CAST(7 AS UNSIGNED))`,
		func() string {
			return "JSON_ARRAY(" + s.double() + ", " + s.double() + ", " + s.decimal(20, s.IntN(20)) + ")"
		})
	if version != rig.MariaDB {
		s.add("json", `JSON_ARRAY(DATE'2024-02-29', TIME'-100:00:01.5', TIME'01:02:03', TIMESTAMP'2024-02-29 01:02:03.000004', 0.00, -0.5)|`+
			`JSON_ARRAY(X'', X'cafe', b'101', CAST(REPEAT('x', 57) AS BINARY), CAST(REPEAT('x', 200) AS BINARY))|CAST(1.50 AS JSON)|`+
			`CONCAT(REPEAT('[', 100), REPEAT(']', 100))`, nil)
	}
}

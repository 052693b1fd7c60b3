package codec

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// TestNumbersAsTimes: 20260304 is a day and no number of seconds, which would be one of
// August 1970.
func TestNumbersAsTimes(t *testing.T) {
	for _, test := range []struct{ format, text, unit, want string }{
		{"", "1772619300", "s", "2026-03-04T10:15:00Z"},
		{"", "1772619300.5", "s", "2026-03-04T10:15:00.5Z"},
		{"", "1772619300123", "ms", "2026-03-04T10:15:00.123Z"},
		{"", "-1", "s", "1969-12-31T23:59:59Z"},
		{"", "20260304", "s", "2026-03-04T00:00:00Z"},
		{"", "20260304", "ms", "2026-03-04T00:00:00Z"},
		{"", "20260304101500", "us", "2026-03-04T10:15:00Z"},
		{"", "19991231235959", "ms", "1999-12-31T23:59:59Z"},
		{"", "20261304", "ms", "!neither a date nor likely a number since 1970"},
		{"", "20260304256000", "ms", "!neither a date"},
		{"", "18991231", "s", "1970-08-08T19:20:31Z"},
		{"epoch", "20260304", "s", "1970-08-23T11:51:44Z"},
		{"epoch", "1772619300", "ms", "1970-01-21T12:23:39.3Z"},
		{"epoch", "2026-03-04", "s", "2026-03-04T00:00:00Z"},
		{"02/01/2006", "04/03/2026", "ms", "2026-03-04T00:00:00Z"},
		{"02/01/2006", "2026-03-05", "ms", "2026-03-05T00:00:00Z"},
		{"060102", "260304", "ms", "2026-03-04T00:00:00Z"},
	} {
		r, err := newTimeReader(spec.Config{Values: map[string]spec.Value{"time_format": {Text: test.format}}})
		if err != nil {
			t.Fatal(err)
		}
		typ, _ := columnar.ParseType("timestamp(" + test.unit + ")")
		micros, err := r.read([]byte(test.text), typ.Unit)
		got := time.UnixMicro(micros).UTC().Format(time.RFC3339Nano)
		if err != nil {
			got = "!" + err.Error()
		}
		if want, bad := strings.CutPrefix(test.want, "!"); got != test.want && !(bad && strings.Contains(got, want)) {
			t.Errorf("%s as %s with %q: %s, want %s", test.text, typ, test.format, got, test.want)
		}
	}
	for _, bad := range []string{"dd.mm.yyyy", "02/01", "dd.MM.2006", "2006-01-02 MST", "%F %H:%M %p", "%F %I:%M"} {
		if _, err := newTimeReader(spec.Config{Values: map[string]spec.Value{"time_format": {Text: bad}}}); err == nil {
			t.Errorf("the layout %q is accepted", bad)
		}
	}
}

// TestTimesInAnotherUnit: seconds that are read as milliseconds all lie in January 1970,
// and nobody was told.
func TestTimesInAnotherUnit(t *testing.T) {
	for _, test := range []struct {
		unit, value string
		want        string // in the error, or after a ? in the warning
	}{
		{"ms", "1772619300", "is a time of January 1970 as timestamp(ms), but of 2026 as timestamp(s)"},
		{"ms", "1000000000.5", "but of 2001 as timestamp(s)"},
		{"us", "1772619300123", "declare the column timestamp(ms)"},
		{"ns", "1772619300123456", "declare the column timestamp(us)"},
		{"s", "1772619300123", "is out of range as timestamp(s), but in 2026 as timestamp(ms)"},
		{"ms", "1772619300123456", "declare the column timestamp(us)"},
		{"ms", "1772619300123456789", "declare the column timestamp(ns)"},
		{"us", "1772619300", "?as timestamp(s)"},
		{"ns", "1772619300123", "?as timestamp(ms)"},
		{"ms", "1772619300123", ""},
		{"ms", "46085", "?a spreadsheet"},
		{"s", "46085.427", "?a spreadsheet"},
		{"ms", "202603041015", `?times of 1976, but of 2026 as yyyymmddhhmm; if so, set time_format: "200601021504"`},
		{"s", "202603041015", "?times of 8390, but of 2026"},
		{"us", "199912312359", "?times of 1970, but of 1999"},
		{"ms", "202613041015", ""},
		{"ms", "202603041060", ""},
		{"ms", "0", ""},
		{"ms", "45000", ""},
		{"ms", "-1772619300", ""},
		{"ms", "600000000", ""},
		{"ms", "31536000000", ""},
		{"s", "5", ""},
		{"ms", `"1970-01-21T12:00:00Z"`, ""},
		{"s", "253402300799", ""}, // the end of 9999, as a time that never comes
	} {
		schema := schemaOf(t, "x: int64|null, at: timestamp("+test.unit+")|null")
		for _, d := range []Decoder{newJSONDecoder(schema, nil, timeReader{}), csvOf(t, schema)} {
			line := `{"x":1,"at":%s}`
			if _, isCSV := d.(*csvDecoder); isCSV {
				line = "1,%s"
			}
			if err := d.Decode(fmt.Appendf(nil, line, "1772619300"+strings.Repeat("0", map[string]int{"ms": 3, "us": 6, "ns": 9}[test.unit]))); err != nil {
				t.Fatal(err)
			}
			err := d.Decode(fmt.Appendf(nil, line, test.value))
			warning, warned := strings.CutPrefix(test.want, "?")
			if warned || test.want == "" {
				if got := Warning(d); err != nil || (got == "") != (warning == "") || !strings.Contains(got, warning) {
					t.Errorf("%s as timestamp(%s): warning %q, error %v, want %q", test.value, test.unit, got, err, test.want)
				}
			} else if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s as timestamp(%s): %v, want %q", test.value, test.unit, err, test.want)
			}
		}
	}
}

// TestTimesOfAZone: what names no zone is read off the clocks of the format's.
func TestTimesOfAZone(t *testing.T) {
	berlin, err := calendar.Zone("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ format, text, want string }{
		{"", "2026-07-04 10:15", "2026-07-04T08:15:00Z"},
		{"", "2026-01-04T10:15:00.5", "2026-01-04T09:15:00.5Z"},
		{"", "2026-07-04", "2026-07-03T22:00:00Z"},
		{"", "20260704101500", "2026-07-04T08:15:00Z"},
		{"", "2026-07-04 10:15Z", "2026-07-04T10:15:00Z"},
		{"", "2026-07-04 10:15 UTC", "2026-07-04T10:15:00Z"},
		{"", "2026-07-04T10:15:00+05:30", "2026-07-04T04:45:00Z"},
		{"", "1783152900", "2026-07-04T08:15:00Z"},
		{"02.01.2006 15:04", "04.07.2026 10:15", "2026-07-04T08:15:00Z"},
		{"02.01.2006 15:04 -0700", "04.07.2026 10:15 +0000", "2026-07-04T10:15:00Z"},
		{"", "2026-03-29 02:30", "2026-03-29T01:30:00Z"}, // skipped
		{"", "2026-10-25 02:30", "2026-10-25T00:30:00Z"}, // twice
	} {
		r, err := newTimeReader(spec.Config{Values: map[string]spec.Value{"time_format": {Text: test.format}, "zone": {Zone: berlin}}})
		if err != nil {
			t.Fatal(err)
		}
		micros, err := r.read([]byte(test.text), columnar.Second)
		if got := time.UnixMicro(micros).UTC().Format(time.RFC3339Nano); err != nil || got != test.want {
			t.Errorf("%s by %q is %s (%v), not %s", test.text, test.format, got, err, test.want)
		}
	}
}

func TestDatesIgnoreTheZone(t *testing.T) {
	for _, test := range []struct{ format, text, want string }{
		{"", "2026/3/4", "2026-03-04"},
		{"", "2026-03-04 00:00:00-08", "2026-03-04"},
		{"", "2026-03-04T01:00:00+01:00", "time of day"},
		{"", "20516", "set time_format: epoch"},
		{"epoch", "20516", "2026-03-04"},
		{"epoch", "20516.5", "not a date"},
		{"epoch", "-719163", "years 1 to 9999"},
		{"", "04/03/2026", "Set time_format"},
		{"02/01/2006", "04/03/2026", "2026-03-04"},
		{"%d.%m.%Y %H:%M %z", "04.03.2026 00:00 +0900", "2026-03-04"},
		{"%d.%m.%Y %H:%M", "04.03.2026 10:00", "time of day"},
		{"%d.%m.%Y %H:%M", "2026-03-04", "2026-03-04"},
	} {
		r, err := newTimeReader(spec.Config{Values: map[string]spec.Value{"time_format": {Text: test.format}, "zone": {Zone: time.FixedZone("", 3600)}}})
		if err != nil {
			t.Fatal(err)
		}
		date, err := r.date([]byte(test.text))
		if got := fmt.Sprintf("%s %v", columnar.AppendDate(nil, date), err); !strings.Contains(got, test.want) {
			t.Errorf("%s with %q: %s, want %s", test.text, test.format, got, test.want)
		}
	}
}

package infer

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func guessText(t *testing.T, name, text string) (*Source, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return File(t.Context(), path)
}

var commentOrSpace = regexp.MustCompile(`( #.*)?\s+`)

// expect checks a part of the source's YAML, as one line, and a part of its notes; "" means no notes.
func expect(t *testing.T, s *Source, err error, yaml, note string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	if got := commentOrSpace.ReplaceAllString(s.YAML(), " "); !strings.Contains(got, yaml) {
		t.Errorf("got  %s\nwant %s", got, yaml)
	}
	if got := strings.Join(s.Notes(), "\n"); !strings.Contains(got, note) || note == "" && got != "" {
		t.Errorf("notes %q, want %q", got, note)
	}
}

// suggests begins the comment with the bound that a sample needs.
const suggests = "# Any row corrects its window. For final results, as dedup and a file sink need, say how late a row can be: # out_of_order: "

func TestFile(t *testing.T) {
	for _, c := range []struct{ name, text, yaml, note string }{
		{"codes.csv", "zip,phone,ip,big,n\n01234,+4930123456,192.168.100.200,12345678901234567890,1\n", "zip: string phone: string ip: string big: string n: int64", ""},
		{"spelled.csv", "n,ok,sex,x\n(5),Yes,F,1.0\nNA,no,F,2.0\n", "n: int64|null ok: bool sex: string x: float64", ""},
		{"german", "Umsatz;;\n\nTag;Ort;Betrag\n01.02.2026;Köln;1.249,50\n02.02.2026;Ulm;3,20\n",
			`decimal: "," delimiter: ";" time_format: "2.1.2006" schema: Tag: date Ort: string Betrag: decimal(2)`, ""},
		{"thousands.csv", "a,n\nx,\"1,249\"\n", `decimal: "." schema: a: string n: int64`, "decimals or thousands"},
		{"open.csv", "at,n\n03/04/2026,1\n03/05/2026,1\n", `"1/2/2006"`, `read as 4 March 2026, the alternative is time_format: "2/1/2006"`},
		{"settled.csv", "at,n\n03/04/2026,1\n13/04/2026,1\n", `"2/1/2006"`, ""},
		{"bare", "2026-01-01T00:00:00Z|a|1\n2026-01-01T00:00:01Z|b|2\n", "header: false schema: column1: timestamp(ms)", "no line of column names"},
		{"pandas.csv", ",a,a\n0,1,2\n", "schema: column1: int64 a: int64 a_1: int64 ", "field 3 is a_1"},
		{"words.csv", "ann,red\nben,blue\n", "ann: string", "could be a row"},
		{"dash.csv", "a,n\n" + strings.Repeat("1,1\n", 10) + "1,-\n", "n: string", `because of "-"`},
		{"units.csv", "a,n\n1,5 kg\n2,$7.50\n", "n: string", "not plain numbers"},
		{"serial.csv", "date,n\n46085,1\n", "date: int64", "date may hold a spreadsheet's dates, from 2026-03-04 on"},
		{"taxi.csv", "pickup,x,salary,price\n43547.848,43547.25,43547,43547.125\n43548.1,43548.125,43600,43548\n", "pickup: float64", "x may hold a spreadsheet's dates"},
		{"pay.csv", "salary,price,x\n43547,43547.125,31000.125\n43600,43548,52000\n", "salary: int64", ""},
		{"week.csv", "date,n\n7,1\n", "date: int64", "found no event time"},
		{"fares.csv", "fare_amount,tip,km,rate_usd\n17.8,1.0,1.5,1.125\n5.25,0.0,2.25,1\n", "fare_amount: decimal(2) tip: decimal(2) km: float64 rate_usd: float64", ""},
		{"fares.json", `{"totalAmount": 17.8}`, "totalAmount: decimal(2)", ""},
		{"cents.csv", "k,x\n" + strings.Repeat("1,17.8\n2,5.25\n", 10), "x: decimal(2)", ""},
		{"days.csv", "date,pickup\n2026-03-04,2026-03-04 10:00:00\n2026-03-05,2026-03-05 11:00:00\n", "field: pickup", "date holds times too"},
		{"ragged.csv", "a,b\n1,2\n3\n4,5\n", "a: int64 b: int64", "1 of 3 rows, such as ragged.csv, line 3"},
		{"nested", `[{"u": {"id": 1767225600, "geo": {"c": "de"}}, "ts": 1767225609}, {"u": {"id": 2}, "ts": 1767225602}]`,
			"u: id: int64 geo: c: string|null ts: timestamp(s) event_time: field: ts " + suggests + "10s", ""},
		{"mixed.json", `{"a": 1} {"a": "x"}`, "a: json", "several types"},
		{"reversed.json", `{"at": "2026-01-09"} {"at": "2026-01-01"}`, "out_of_order: 8d", ""},
		{"changes", `{"schema": {"fields": [{"field": "after", "fields": [{"field": "p", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "3"}}]}]},` +
			`"payload": {"after": {"p": "OjQ=", "id": 1}, "op": "c"}}`, "debezium schema: p: decimal(3) id: int64 table: key: - id", "primary key"},
		{"clock.csv", "Date,Time\n2026-03-04,10:30\n", `parse_time(format_time(Date, "2006-01-02 ") + trim(Time), "2006-01-02 15:04")`, "joins Date and Time"},
		{"laps.csv", "date,duration\n2026-03-04,10:30\n", "expr: timestamp(date)", ""},
		{"loaded.csv", "load_timestamp,timestamp\n2026-03-09,2026-03-04\n2026-03-09,2026-03-05\n", "expr: timestamp(timestamp)", "load_timestamp holds times too"},
		{"batch.csv", "time,sold\n2026-03-09,2026-03-04\n2026-03-09,2026-03-05\n", "expr: timestamp(sold)", "time holds times too"},
		{"r.csv", "\"a\",\"b\"\n\"1\",5,6\n\"2\",7,8\n", "extra_field: first schema: column1: int64 a: int64 b: int64", "the first is taken to have none"},
		{"r.txt", "\"a\" \"b\"\n\"x y\" 5 6\n\"z\" NA 8\n", `delimiter: " " extra_field: first schema: column1: string a: int64|null`, "the first is taken to have none"},
		{"closed.csv", "a,b\n1,2,\n1,3,\n", "extra_field: last schema: a: int64 b: int64", ""},
		{"returns.csv", "\"a\",\"b\"\r\r\n\"x\",\"1\"\r\r\n", "a: string b: int64", ""},
		{"iis.log", "#Software: IIS\n#Fields: date time cs-uri-query sc-status\n2026-03-04 10:00:00 - 200\n#Date: now\n2026-03-04 10:00:01 a=1,2 404\n",
			"cs-uri-query: string|null sc-status: int64 event_time: expr:", "joins date and time"},
		{"total.csv", "k,n\na,1.5\nb,2\nTotal,3.5\n,\n", "k: string", `line 4 of total.csv is the "Total" of the rows above it`},
		{"dated.csv", "at,n\n2026-03-04,1\n2026-03-05,2\nTotal,3\n", "expr: timestamp(at)", `line 4 of dated.csv is called "Total"`},
		{"rounded.csv", "k,n\na,1\nb,2\nSubtotal,4\nc,1\n", "k: string", `line 4 of rounded.csv are called "Subtotal"`},
		{"cents.csv", "k,n\na,3.33\nb,6.66\nEast Total,10.00\nc,1.00\n", "k: string", `line 4 of cents.csv is called "East Total"`},
		{"west.csv", "k,n\na,9.99\nEast Total,10.00\nc,1.00\nWest Total,1.00\n", "k: string", `line 3 of west.csv is called "East Total", and counts`},
		{"top.csv", "k,n\nTotal,4\na,1\nb,3\n", "k: string", `line 2 of top.csv are called "Total"`},
		{"shops.csv", "k,n\na,1\nTotal Wine,1\nb,2\nTotal Wine,7\n", "k: string", "counts like any other row"},
		{"french.csv", "date,n,debut\n2026-03-04,1,10h30\n", "expr: timestamp(date)", `if debut, with values such as "10h30", is the time of day`},
		{"unpadded.csv", "date,time\n2026-03-04,90000\n", "expr: timestamp(date)", "is the time of day"},
		{"utc.csv", "date,time\n2026-03-04T00:00:00Z,10:30\n", "field: date", "is the time of day"},
		{"unix.csv", "ts,hour\n1767225609,3\n", "field: ts", ""},
		{"oil.csv", "k,n\nShell,1\nBP,2\nTotal,7\n", "k: string", `is called "Total"`},
		{"unlabelled.csv", "k,n\na,1\nb,2\nc,3\nd,4\n,10\n", "k: string|null", "has the sum of the rows above it"},
		{"quoted.json", `{"id": "12", "version": "1.5", "amount": "12.5", "qty": "2", "lat": "52.52001"}`,
			"id: string version: string amount: decimal(2) qty: int64 lat: float64", `amount has numbers in quotes, such as "12.5"`},
		{"dollars.json", `{"price": "$1,249.50"}`, "price: string", "not plain numbers"},
		{"trail.json", `{"Records": [{"eventTime": "2026-03-04T10:00:00Z"}], "n": 1}`, "rows: Records schema: eventTime: timestamp(ms) event_time:", "elements of Records"},
		{"batches.json", strings.Repeat(`{"sent": "2026-03-05", "data": {"events": [{"at": "2026-03-04"}]}}`+"\n", 2),
			"rows: data.events schema: at: date envelope: sent: date event_time: expr: timestamp(at)", "elements of data.events"},
		{"orders.json", strings.Repeat(`{"at": "2026-03-05", "lines": [{"sku": "a"}]}`+"\n", 2), "at: date lines: json", ""},
		{"java.log", "2026-03-04 10:00:00 ERROR no\n" + strings.Repeat("\tat a.b(C.java:1)\n", 30), "format: lines event_time:", "30 of 31 rows"},
		{"prose", "one, two\nthree\nfour\n", "format: lines", "looked for JSON"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := guessText(t, c.name, c.text)
			expect(t, s, err, c.yaml, c.note)
		})
	}
}

func TestLogs(t *testing.T) {
	for line, field := range map[string]string{
		`::1 - - [04/Mar/2026:11:00:00 +0100] "GET / HTTP/1.1" 200 5 "-" "A (b; c, d)"`: "status=200",
		`Mar  4 10:00:00 gate sshd[1]: closed`:                                          "program=sshd",
		`2026-03-04T11:00:00.5+01:00 gate cron: ran`:                                    "program=cron",
		`2026-03-04 10:00:00,123 WARNING slow`:                                          "level=WARNING",
		`2026/03/04 10:00:00 [error] 7#7: open() failed`:                                "level=error",
		`[Wed Mar 04 10:00:00.5 2026] [core:notice] up`:                                 "level=notice",
		`E0304 10:00:00.000001 1 main.go:5] down`:                                       "level=E",
		`ms=5 time=2026-03-04T10:00:00Z msg="a, b"`:                                     "ms=5",
	} {
		s, err := guessText(t, "log", line+"\n"+line)
		if err != nil || s.Time == nil || len(s.Columns) == 0 {
			t.Errorf("%s: %+v, %v", line, s, err)
			continue
		}
		if got := s.Time.First.UTC().Format("Jan 2 15:04 ") + s.Columns[0].Name() + "=" + s.Columns[0].Values[0]; got != "Mar 4 10:00 "+field {
			t.Errorf("%s: %s", line, got)
		}
	}
}

// The zone or the half of the day after a time was ignored, which put the rows hours off.
func TestZonesAndClocks(t *testing.T) {
	for _, c := range []struct{ name, text, want, note string }{
		{"pg.log", "2026-08-13 01:45:10.123 PDT [41] LOG:  a\n", "08-13 08:45", "PDT in the times is read as -0700"},
		{"autumn.log", "2026-11-01 01:10:00 PST a\n2026-11-01 01:50:00 PDT b\n", "11-01 08:50", "Philippines"},
		{"utc.log", "2026-08-13 01:45:10 UTC a\n", "08-13 01:45", ""},
		{"short.log", "2026-08-13 01:45:10.123 -03 [41] a\n", "08-13 04:45", ""},
		{"java.log", "2026-08-13 01:45:10 GMT+05:30 a\n", "08-12 20:15", ""},
		{"noon.log", "2026/08/13 01:45:10 PM CEST a\n", "08-13 11:45", "CEST"},
		{"nepal.log", "2026-08-13 01:45:10 NPT a\n", "08-13 01:45", "followed by NPT"},
		{"level.log", "2026-08-13 01:45:10 INFO a\n", "08-13 01:45", ""},
		{"pg.csv", "at,n\n2026-08-13 01:45:10.123 EDT,1\n", "08-13 05:45", "EDT"},
		{"date.json", `{"at": "Thu Aug 13 01:45:10 JST 2026"}`, "08-12 16:45", "JST"},
		{"zoned.csv", "Date,Time\n2026-01-05,10:00:00 EST\n", "01-05 15:00", "EST in the times"},
		{"offset.csv", "Date,Time\n2026-01-05,10:00:00 +0100\n", "01-05 09:00", "joins"},
		{"compact.csv", "date,time\n20260101,090000\n20260102,100030\n", "01-01 09:00", "joins"},
		{"number.csv", "date,time\n20260101,1030\n", "01-01 10:30", "joins"},
		{"date.log", "Sun Nov  1 01:10:00 EST 2026 a\nSun Nov  1 01:30:00 EDT 2026 b\n", "11-01 05:30", "EDT"},
		{"date12.log", "Sun Nov  1 01:10:00 PM UTC 2026 a\n", "11-01 13:10", ""},
		{"date-03.log", "Sun Nov  1 01:10:00 -03 2026 a\n", "11-01 04:10", ""},
		{"date-npt.log", "Sun Nov  1 01:10:00 NPT 2026 a\n", "11-01 01:10", "the zone NPT"},
		{"date-r.log", "Sun, 01 Nov 2026 01:10:00 +0100 a\n", "11-01 00:10", ""},
		{"ctime.log", "Sun Nov  1 01:10:00 2026 a\n", "11-01 01:10", ""},
		{"apart.csv", "day,n,time\n13.08.2026,1,1:45 PM\n", "08-13 13:45", "joins day and time"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := guessText(t, c.name, c.text)
			expect(t, s, err, "event_time:", c.note)
			if s.Time == nil || s.Failed > 0 || s.Time.First.UTC().Format("01-02 15:04") != c.want {
				t.Errorf("the time is %+v, want %s", s.Time, c.want)
			}
		})
	}
}

// smallSample shrinks the sample, unless the tests run at full size.
func smallSample(t *testing.T) {
	full := SampleBytes
	SampleBytes = testseed.Size(256<<10, full)
	t.Cleanup(func() { SampleBytes = full })
}

func TestEnvelopeBeyondTheSample(t *testing.T) {
	smallSample(t)
	row := `{"at": "2026-03-04", "n": 1, "x": "` + strings.Repeat("x", 4000) + `"},`
	rows := SampleBytes/len(row) + 10
	s, err := guessText(t, "big.json", `{"page": {"items": [`+strings.Repeat(row+"\n", rows)+`{"at": "2026-03-05", "x": ""}]}}`)
	expect(t, s, err, "rows: page.items schema: at: date n: int64|null", "elements of page.items")
	if s.Rows != rows+1 || s.Failed > 0 {
		t.Errorf("%d of %d rows fail, want none of %d", s.Failed, s.Rows, rows+1)
	}
}

func TestLatestYear(t *testing.T) {
	for text, want := range map[string]int{"Jan 5": 2026, "Dec 30": 2025, "Feb 29": 2024} {
		at, _ := time.Parse("Jan 2", text)
		if got := latestYear(at, time.Date(2026, 1, 5, 0, 0, 0, 0, time.UTC)); got != want {
			t.Errorf("%s: %d, want %d", text, got, want)
		}
	}
}

func TestRowsBeyondTheSampleCorrectTheGuess(t *testing.T) {
	smallSample(t)
	row := "1,2,3," + strings.Repeat("x", 4000) + "\n"
	s, err := guessText(t, "late.csv", "a,b,c,d\n"+strings.Repeat(row, 2*SampleBytes/len(row))+"1.5,,x,Köln\n")
	expect(t, s, err, "a: float64 b: int64|null c: string", `c is read as text because of "x"`)
	if s.Failed > 0 || !s.Whole {
		t.Errorf("%d rows fail, whole: %v", s.Failed, s.Whole)
	}
}

func TestUnreadableFiles(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"empty", "\n", "it is empty"},
		{"program", "\x7fELF\x02\x01\x01\x00\x00\x00", "binary data"},
		{"numbers.json", "[1, 2]", "must be a JSON object"},
		{"comma.json", "{\n\"a\": 1,\n}", "line 3 is not valid JSON"},
		{"names.csv", "a,b\n", "no rows"},
		{"book.xlsx", "PK\x03\x04 and more", "save the workbook as CSV"},
	} {
		if _, err := guessText(t, c.name, c.text); err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), lookedFor) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestTopic(t *testing.T) {
	// Partitions may be any time apart.
	s, err := Topic(t.Context(), "t", []Record{{Value: []byte("a,1"), TimeMs: 9e6}, {Value: []byte("b,2"), Partition: 1}}, true)
	expect(t, s, err, "column2: int64 record: {record_time: time} event_time: field: record_time "+suggests+"0s", "column names")

	s, err = Topic(t.Context(), "t", []Record{{Value: []byte(`{"records": [{"time": "2026-03-04"}, {"time": "2026-03-05"}]}`)}}, true)
	if expect(t, s, err, "rows: records", "elements of records"); s.Rows != 2 {
		t.Errorf("%d rows in an envelope of two", s.Rows)
	}

	key := []byte(`{"sku": "a"}`)
	s, err = Topic(t.Context(), "t", []Record{{Key: key, Value: []byte(`{"after": {"id": 1, "sku": "a"}, "op": "c"}`)}, {Key: key}}, true)
	expect(t, s, err, "key: - sku", "")
}

// A topic whose records are arrays had no rows.
func TestRecordsThatAreLists(t *testing.T) {
	records := []Record{{Value: []byte(`[{"w":1,"at":1767225600},{"w":2,"at":1767225660}]`)}, {Value: []byte(`{"w":4,"at":1767225720}`)}}
	s, err := Topic(t.Context(), "readings", records, true)
	expect(t, s, err, `rows: "." schema: w: int64 at: timestamp(s)`, "")
}

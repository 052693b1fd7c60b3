package s3

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/connectorenv"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/internal/testkit/sourcetest"
)

const ofNumbers = ", schema: {n: int64}"

func counted(from, to int) (numbers []int) {
	for n := from; n < to; n++ {
		numbers = append(numbers, n)
	}
	return numbers
}

func parquetOf(t *testing.T, numbers ...int) []byte {
	return sourcetest.Container(t, "parquet", connectortest.Rows(numbers...))
}

func gzipped(text string) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write([]byte(text))
	_ = w.Close()
	return out.Bytes()
}

func newRun(t *testing.T, keys string) *sourcetest.Run {
	return &sourcetest.Run{T: t, Spec: sourceSpec, Keys: keys}
}

func expectStop(t *testing.T, err error, texts ...string) {
	t.Helper()
	if _, ok := errors.AsType[*connectors.SetupError](err); !ok || errors.Is(err, connectors.ErrTransient) {
		t.Fatalf("%v is no SetupError", err)
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("%q lacks %q", err, text)
		}
	}
}

func TestSourceConformance(t *testing.T) {
	const rows = 4500
	var lines, array, table strings.Builder
	table.WriteString("\ufeffs,n\r\n")
	for n := range rows {
		fmt.Fprintf(&lines, "{\"n\":%d}\n", n)
		fmt.Fprintf(&array, ",{\"n\":%d}", n)
		fmt.Fprintf(&table, "\"é\r\nb\",%d\r\n", n)
	}
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String(table.String())
	for format, objects := range map[string][][]byte{
		"parquet": {parquetOf(t, counted(0, rows)...), parquetOf(t), parquetOf(t, counted(0, rows)...), parquetOf(t, counted(0, rows)...)},
		"json":    {[]byte(strings.Replace(lines.String(), "7}", "7", 1)), gzipped(lines.String()), []byte("[" + array.String()[1:] + "]")},
		"csv":     {[]byte(table.String()), gzipped(wide), []byte("n\n"), []byte(strings.ReplaceAll(table.String(), "\n", ""))},
	} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			m := newMock(t)
			for i, content := range objects {
				m.put(fmt.Sprint("t/", i), content)
			}
			keys := m.verb("t/", "readers: 2") + ofNumbers + ", format: " + format
			connectortest.TestSource(t, connectortest.Source{Rows: 3 * rows, New: func(t *testing.T) connectors.Source { return newRun(t, keys).New() }})
		})
	}
}

func TestEachObjectIsReadOnceWhateverItsName(t *testing.T) {
	m := newMock(t)
	for i, key := range []string{"t/b.parquet", "t/c/d e+%.parquet", "t/e.parquet", "t/f.parquet"} {
		m.put(key, parquetOf(t, i))
	}
	for _, key := range []string{"t/_SUCCESS", "t/.b.parquet", "t/_temporary/x.parquet", "t/c/", "t/b.txt", "t2/x.parquet"} {
		m.put(key, []byte("not Parquet"))
	}
	m.put("t/empty.parquet", []byte{})
	r := newRun(t, m.verb("t/**.parquet", "")+ofNumbers)
	r.Expect("0", "1", "2", "3")
	r.Expect()

	m.put("t/a.parquet", parquetOf(t, 4))
	m.put("t/b.parquet", parquetOf(t, 5))
	m.put("t/e.parquet", nil)
	if e := r.Extent(); e.Rows != 2 || e.Deleted != 2 || e.Missing != "s3://lake/t/b.parquet and 1 more" || !e.Ended {
		t.Errorf("a replay would read %+v", e)
	}
	r.ExpectStop("s3://lake/t/b.parquet was replaced after it was read")
	r.AcceptGap(true)
	r.Expect("4")
	r.Await("replaced after it was read")
	if got := r.Marked(); len(got) != 5 || slices.Contains(got, "s3://lake/t/e.parquet") { // its mark is set aside
		t.Errorf("the marks are %q", got)
	}
}

func TestAnEditOrAnEmptyListingForgetsNothing(t *testing.T) {
	m := newMock(t)
	m.put("t/a", parquetOf(t, 1))
	m.put("t/b", parquetOf(t, 2))
	r := newRun(t, m.verb("t/a", "")+ofNumbers)
	r.Expect("1")
	r.Keys = m.verb("t/b", "") + ofNumbers
	r.Expect("2")
	m.put("t/b", nil)
	r.Await("nothing matches")
	m.put("t/b", parquetOf(t, 2))
	r.Keys = m.verb("t", "") + ofNumbers
	r.Expect()
	r.Keys = m.verb("t", "readers: 3") + ofNumbers
	_, err := r.Read(nil)
	expectStop(t, err, "set readers: 1")
}

// The readers share the objects by their names, so a moved one was new to another reader.
func TestMovedObjectsStayWithTheirReaders(t *testing.T) {
	for format, content := range map[string]func(int) []byte{
		"parquet": func(n int) []byte { return parquetOf(t, n) },
		"json":    func(n int) []byte { return fmt.Appendf(nil, `{"n":%d}`, n) },
	} {
		m := newMock(t)
		r := newRun(t, "")
		for i, folder := range []string{"t/", "moved/", "t/again/"} {
			for key := range m.contents() {
				m.put(key, nil)
			}
			for n := range 6 + i {
				m.put(fmt.Sprint(folder, n), content(n))
			}
			r.Keys = m.verb(folder, "readers: 3") + ofNumbers + ", format: " + format
			if got, err := r.Read(nil); err != nil || i == 0 && len(got) != 6 || i > 0 && !slices.Equal(got, []string{fmt.Sprint(5 + i)}) {
				t.Fatalf("%s in %s: read %q and %v", format, folder, got, err)
			}
		}
		if r.Expect(); len(r.Marked()) != 8 {
			t.Errorf("the marks are %q", r.Marked())
		}
	}
}

// A dead letter from an object was decoded without its header and its folders.
func TestARowOfTextIsDecodedAgainWithItsObject(t *testing.T) {
	m := newMock(t)
	m.put("t/k=1/a", []byte("s,n\nx,1\n"))
	m.put("t/k=2/a", []byte("n,s\n2,y\n3,z"))
	r := newRun(t, m.verb("t/", "")+", format: csv, schema: {k: int64, n: int64, s: string}")
	r.Env = r.Env.WithService(connectorenv.RecordParts{"line"})
	r.Expect("1 1 x 2", "2 2 y 2", "2 3 z 3")
	if got := r.Redecode(6, "3,z"); !slices.Equal(got, []string{"2 3 z 3"}) {
		t.Errorf("decoded as %q", got)
	}
	m.put("t/k=2/a", nil)
	if got := r.Redecode(6, "3,z"); len(got) != 1 || !strings.Contains(got[0], "is gone") {
		t.Errorf("without its object, decoded as %q", got)
	}
}

func TestFollowFindsLateObjectsAndSharesListings(t *testing.T) {
	m := newMock(t)
	r := newRun(t, m.verb("t/", "follow: true, every: 100ms")+ofNumbers)
	r.Await("nothing matches")
	for i, key := range []string{"t/z", "t/a"} {
		m.put(key, parquetOf(t, i))
		r.Expect(fmt.Sprint(i))
	}
	r.Stop()
	m.seen("")
	if got, err := newRun(t, m.verb("t/", "readers: 8")+ofNumbers).Read(nil); len(got) != 2 || err != nil || len(m.seen("GET /lake/?")) != 1 {
		t.Errorf("eight readers got %q and %v, or listed more than once", got, err)
	}
}

func TestAnObjectThatChangesInTheMiddle(t *testing.T) {
	m := newMock(t)
	m.put("t/a", parquetOf(t, counted(0, 5000)...))
	m.put("t/b", parquetOf(t, -1))
	r := newRun(t, m.verb("t/", "")+ofNumbers)
	if got, err := r.Read(func(rows []string) bool { return len(rows) > 0 }); len(got) != 4096 || err != nil {
		t.Fatalf("%d rows and %v", len(got), err)
	}
	r.Stop()
	m.put("t/a", parquetOf(t, counted(1, 5001)...))
	_, err := r.Read(nil)
	expectStop(t, err, "s3://lake/t/a was replaced after a part of it was read")
	m.put("t/a", nil)
	r.Expect("-1")
	r.Await("rows are lost: a file is gone that was read only to row 4096")
}

func TestRangesAreReadFromTheListedVersion(t *testing.T) {
	for _, ignored := range []string{"", "If-Match"} {
		m := newMock(t)
		m.put("t/a", parquetOf(t, 1))
		replacement := parquetOf(t, 2)
		var conditional atomic.Bool
		m.on(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == "/lake/t/a" {
				if m.put("t/a", replacement); r.Header.Get("If-Match") != "" {
					conditional.Store(true)
				}
				r.Header.Del(ignored)
			}
			return false
		})
		r := newRun(t, m.verb("t/", "")+ofNumbers)
		if got, err := r.Read(nil); len(got) > 0 || !errors.Is(err, connectors.ErrTransient) {
			t.Errorf("read %q and %v", got, err)
		}
		if r.Expect("2"); !conditional.Load() {
			t.Error("no read has a condition")
		}
	}
}

// serveWithETag answers the requests for an object with an ETag of its own.
func serveWithETag(m *mock, key, tag string) {
	m.on(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/lake/"+key {
			return false
		}
		w.Header().Set("ETag", tag)
		http.ServeContent(w, r, "", time.Unix(1e9, 0), bytes.NewReader(m.contents()[key]))
		return true
	})
}

// Behind a proxy that weakens ETags, an object was retried without end as "replaced or removed".
func TestAWeakETagNamesTheListedVersion(t *testing.T) {
	m := newMock(t)
	m.put("t/a", parquetOf(t, 1))
	serveWithETag(m, "t/a", "W/"+etag(parquetOf(t, 1)))
	newRun(t, m.verb("t/", "")+ofNumbers).Expect("1")

	serveWithETag(m, "t/a", `W/"another"`)
	reader, err := newRun(t, m.verb("t/", "")+ofNumbers).New().Open(t.Context(), connectors.Split{ID: "reader-0"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	for err == nil || errors.Is(err, connectors.ErrTransient) {
		_, err = reader.Read(t.Context())
	}
	expectStop(t, err, "s3://lake/t/a: the store keeps listing a version")
}

// A store unzipped an object with Content-Encoding: gzip. The source took as many bytes of the text as the listing had, and succeeded.
func TestAnObjectThatTheStoreUnzipsIsReadWhole(t *testing.T) {
	const rows = 1000
	text := bytes.Repeat([]byte(`{"n":1}`+"\n"), rows)
	var stored bytes.Buffer
	zipper := gzip.NewWriter(&stored)
	_, _ = zipper.Write(text)
	_ = zipper.Close()
	for _, always := range []bool{false, true} {
		m := newMock(t)
		m.put("t/a", stored.Bytes())
		m.on(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path != "/lake/t/a" || !always && r.Header.Get("Accept-Encoding") == "gzip" {
				return false
			}
			w.Header().Set("ETag", "W/"+etag(stored.Bytes()))
			w.Header().Set("Last-Modified", "Sun, 09 Sep 2001 01:46:40 GMT")
			_, _ = w.Write(text)
			return true
		})
		if r := newRun(t, m.verb("t/", "")+ofNumbers+", format: json"); always {
			_, err := r.Read(nil)
			expectStop(t, err, "its stored bytes")
		} else {
			r.Expect(slices.Repeat([]string{"1"}, rows)...)
		}
	}
}

func TestHadoopsSchemeNamesTheSameObjects(t *testing.T) {
	m := newMock(t)
	m.put("t/hour=10/a", parquetOf(t, 10))
	m.put("t/hour=2/a", parquetOf(t, 2))
	r := newRun(t, strings.Replace(m.verb("t/", ""), "s3://", "s3a://", 1)+ofNumbers)
	r.Expect("2", "10")
	r.Keys = m.verb("t/", "") + ofNumbers
	r.Expect()
}

func TestAnOutageMakesNoErrorRowsAndLosesNothing(t *testing.T) {
	m := newMock(t)
	const rows = 11_000
	m.put("t/a", []byte(strings.Repeat(`{"n":1,"pad":"`+strings.Repeat("x", 400)+"\"}\n", rows)))
	var requests atomic.Int32
	m.on(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/lake/t/a" || requests.Add(1) != 2 {
			return false
		}
		w.Header().Set("ETag", r.Header.Get("If-Match"))
		w.Header().Set("Last-Modified", "Sun, 09 Sep 2001 01:46:40 GMT")
		w.Header().Set("Content-Range", strings.Replace(r.Header.Get("Range"), "=", " ", 1))
		w.WriteHeader(http.StatusPartialContent) // and no body
		return true
	})
	r := newRun(t, m.verb("t/", "")+ofNumbers+", format: json")
	first, err := r.Read(nil)
	if !errors.Is(err, connectors.ErrTransient) || len(first) == 0 {
		t.Fatalf("%d rows and %v", len(first), err)
	}
	r.Expect(slices.Repeat([]string{"1"}, rows-len(first))...)
}

// An epoch ends five times a second, and interrupts the Read each time.
func TestARequestOutlivesTheReadThatBeganIt(t *testing.T) {
	m := newMock(t)
	m.put("t/a", parquetOf(t, 1))
	arrived, release := make(chan struct{}), make(chan struct{})
	m.on(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/lake/t/a" {
			close(arrived) // panics on a second request
			<-release
		}
		return false
	})
	reader, err := newRun(t, m.verb("t/", "")+ofNumbers).New().Open(t.Context(), connectors.Split{ID: "reader-0"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := reader.Read(ended); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted Read returns %v", err)
	}
	<-arrived
	close(release)
	for rows := 0; rows == 0; {
		got, err := reader.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		rows = got.Batch.Rows
	}
}

func TestFoldersAreColumns(t *testing.T) {
	m := newMock(t)
	m.put("t/day=2026-01-31/c=a%2Fb/n=7/x", sourcetest.Container(t, "parquet", sinktest.Rows(t, "n: int64, s: string", `{"n":1,"s":"p"}`)))
	m.put("t/day=2026-02-01/c=__HIVE_DEFAULT_PARTITION__/x", sourcetest.Container(t, "parquet", sinktest.Rows(t, "s: string|null, n: int64", `{"n":2,"s":"q"}`, `{"n":3}`)))
	r := newRun(t, m.verb("t/", "")+", schema: {day: timestamp, s: string, c: string|null, n: int64}")
	r.Env = r.Env.WithService(connectorenv.RecordParts{"line", "path"})
	r.Expect("2026-01-31T00:00:00Z p a/b 7 1 s3://lake/t/day=2026-01-31/c=a%2Fb/n=7/x",
		"2026-02-01T00:00:00Z q (null) 2 1 s3://lake/t/day=2026-02-01/c=__HIVE_DEFAULT_PARTITION__/x",
		"! s3://lake/t/day=2026-02-01/c=__HIVE_DEFAULT_PARTITION__/x:2: column s: null; declare it string|null if that is allowed")
	_, err := newRun(t, m.verb("t/", "")+", schema: {c: int64, s: string}").Read(nil)
	expectStop(t, err, "c=a%2Fb", "declare the column string|null")

	m.put("u/n=5/x", []byte("s\nfirst\n"+strings.Repeat("x", 300_000)+"\nlast"))
	newRun(t, m.verb("u/", "max_line: 100")+", format: csv, schema: {n: int64, s: string}").
		Expect("5 first", "5 last", "! s3://lake/u/n=5/x:3: the row has more than 100 bytes (max_line)")
}

func TestAFolderFillsWhatAChangeLacks(t *testing.T) {
	m := newMock(t)
	m.put("t/s=x/a", []byte(`{"op":"c","after":{"n":1}}`+"\n"+`{"op":"c","after":{"n":2,"s":"own"}}`))
	newRun(t, m.verb("t/", "")+", format: debezium, table: {key: n}, schema: {n: int64, s: string|null}").Expect("1 x", "2 own")
}

// A file below region=eu had that value in every row, although it had the column itself.
func TestAFolderInThePathSuppliesOnlyWhatAnObjectLacks(t *testing.T) {
	const own, schema = `{"n":1,"s":"own"}`, ", schema: {n: int64, s: string}, format: "
	for format, objects := range map[string][2][]byte{
		"parquet": {sourcetest.Container(t, "parquet", sinktest.Rows(t, "n: int64, s: string", own)), parquetOf(t, 2)},
		"json":    {[]byte(own), []byte(`{"n":2}`)},
		"csv":     {[]byte("n,s\n1,own\n"), []byte("n\n2\n")},
	} {
		m := newMock(t)
		m.put("s=x/t/a", objects[0])
		m.put("s=x/t/b", objects[1])
		m.put("u/s=own/a", objects[0])
		for _, path := range []string{"s=x", "s=x/t/", "s=x/*/?"} {
			r := newRun(t, m.verb(path, "")+schema+format)
			r.Expect("1 own", "2 x")
			r.Await("contradicts the column s")
		}
		r := newRun(t, m.verb("s=*/t/?", "")+schema+format)
		r.Expect("1 x", "2 x")
		r.Await("replace the column s")
		r = newRun(t, m.verb("u/s=own/", "")+schema+format)
		if r.Expect("1 own"); r.Logged() != "" {
			t.Errorf("%s: a folder that agrees draws %s", format, r.Logged())
		}
	}
}

// The folders in which Iceberg and Flink keep nulls stopped the run.
func TestFoldersOfNull(t *testing.T) {
	m := newMock(t)
	for i, value := range []string{"", "NULL", "__DEFAULT_PARTITION__", "__HIVE_DEFAULT_PARTITION__", "null"} {
		m.put("t/k="+value+"/s="+value+"/a", parquetOf(t, i))
	}
	newRun(t, m.verb("t/", "")+", schema: {n: int64, k: int64|null, s: string|null}").
		Expect("0 (null) ", "1 (null) NULL", "2 (null) (null)", "3 (null) (null)", "4 (null) null")
}

func TestADamagedObjectStopsTheRun(t *testing.T) {
	m := newMock(t)
	m.put("cut", gzipped(strings.Repeat("{\"n\":1}\n", 100))[:30])
	m.put("parquet", parquetOf(t, 1))
	for keys, want := range map[string]string{
		m.verb("cut", "") + ofNumbers + ", format: json":     "s3://lake/cut: unexpected EOF; correct the source, or remove the file",
		m.verb("cut", "") + ofNumbers:                        "not a Parquet file",
		m.verb("parquet", "") + ofNumbers + ", format: json": "read it with format: parquet",
		m.verb("parquet", "") + ", schema: {n: bool}":        "declare it as int64",
		m.verb("nothing", "") + ofNumbers:                    "nothing matches s3://lake/nothing",
	} {
		_, err := newRun(t, keys).Read(nil)
		expectStop(t, err, want)
	}
}

func TestATableIsReadAgainWhenItsListingChanges(t *testing.T) {
	m := newMock(t)
	m.put("t/a", parquetOf(t, 1))
	m.put("t/b", parquetOf(t, 2))
	r := newRun(t, m.verb("t/", "every: 100ms, readers: 4")+ofNumbers+", table: {key: n}")
	r.Expect("1", "2", "complete")
	r.Expect()
	r.Env.Endless = true
	m.put("t/a", nil)
	if e := r.Extent(); e.Rows != 1 || !e.Changed {
		t.Errorf("a replay would read %+v", e)
	}
	r.Expect("2", "complete")
	m.put("t/b", []byte("a failed export"))
	r.Await("not a Parquet file")
	m.put("t/b", nil)
	r.Await("nothing matches")
	m.put("t/b", parquetOf(t, 3))
	r.Expect("3", "complete")
}

func TestCheckAndDescribe(t *testing.T) {
	m := newMock(t)
	m.put("clicks/day=1/a.parquet", parquetOf(t, 1))
	m.put("text/a.csv", []byte("n\n1\n"))
	check := func(keys string) error {
		plan, err := sourcetest.Plan(sourceSpec, keys)
		if err != nil {
			t.Fatal(err)
		}
		return plan.Check(t.Context(), connectors.Env{})
	}
	expectStop(t, check(m.verb("clicks/", "")+", schema: {m: int64, n: bool}"), "has no column m", "declare it as int64")
	for keys, want := range map[string]string{
		m.verb("emptied/", "") + ofNumbers:                        "nothing matches s3://lake/emptied/",
		m.verb("text/", "") + ", format: csv, schema: {m: int64}": "s3://lake/text/a.csv",
	} {
		if passable, ok := errors.AsType[*connector.PassableError](check(keys)); !ok || !strings.Contains(passable.Error(), want) {
			t.Errorf("%s: got %v, want a fault that a start passes over, with %q", keys, passable, want)
		}
	}
	if err := errors.Join(check(m.verb("emptied/", "follow: true")+ofNumbers), check(m.verb("clicks/", "")+", schema: {n: int64, day: int64}")); err != nil {
		t.Error(err)
	}

	t.Setenv("AWS_ENDPOINT_URL", m.URL)
	t.Setenv("AWS_ACCESS_KEY_ID", "testkey")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testsecret")
	d, err := describe(t.Context(), connectors.Env{}, "s3://lake/clicks/day=*/*.parquet", "")
	if err != nil || d.Name != "clicks" || d.Format != "parquet" || d.Schema.String() != "{n: int64, day: string|null}" || d.Options[1].Variable != "AWS_ENDPOINT_URL" {
		t.Errorf("described as %+v and %v", d, err)
	}
	_, err = describe(t.Context(), connectors.Env{}, "s3://lake/text", "")
	expectStop(t, err, "s3://lake/text/a.csv: it holds no schema", "download it")
}

func TestAnObjectThatComesBackIsNotReadAgain(t *testing.T) {
	m := newMock(t)
	m.put("t/a", []byte(`{"n":1}`))
	m.put("t/b", []byte(`{"n":2}`))
	r := newRun(t, m.verb("t", "")+ofNumbers+", format: json")
	r.Expect("1", "2")
	m.put("t/a", nil)
	r.Expect()
	m.put("t/a", []byte(`{"n":1}`))
	r.Await("are back")
	r.Expect()
	m.put("t/a", nil)
	r.Expect()
	m.put("t/a", []byte(`{"n":3}`))
	m.put("t/c", []byte(`{"n":1}`)) // the same rows under another name
	r.Expect("3", "1")
}

func TestLongTextIsReadInOrder(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	var text strings.Builder
	var want []string
	for n := range 50_000 {
		if n == 30_000 {
			text.WriteString("\n") // the reader must continue in text that was read ahead
		}
		fmt.Fprintf(&text, "{\"n\":%d,\"unused\":true}\n", n)
		want = append(want, fmt.Sprint(n))
	}
	m := newMock(t)
	m.put("t/a", gzipped(text.String()))
	if got, err := newRun(t, m.verb("t/", "")+ofNumbers+", format: json").Read(nil); err != nil || !slices.Equal(got, want) {
		t.Errorf("read %d rows and %v, want %d in order", len(got), err, len(want))
	}
}

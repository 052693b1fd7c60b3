package binlog

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// recording is a file that a real server wrote: an insert, an update, a delete and a TRUNCATE, and then the same
// compressed and in another series. To rewrite them: go test -C conformance ./binlog -run Servers/./recording -update
type recording struct {
	dialect Dialect
	events  [][]byte
	columns []mysqlconn.Column
	rows    string // as SELECT has returned them
}

func load(t testing.TB, flavour string) (r recording) {
	read := func(extension string) []byte {
		data, err := os.ReadFile("testdata/" + flavour + extension)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	r.dialect, r.rows = Dialect{flavour == "mariadb", map[int]Charset{46: {Name: "utf8mb4"}}}, string(read(".rows"))
	for data := read(".binlog")[firstOffset:]; len(data) > 0; {
		size := readHeader(&cursor{rest: data}).size
		r.events, data = append(r.events, data[:size]), data[size:]
	}
	for line := range bytes.Lines(read(".columns")) {
		var c mysqlconn.Column
		if err := json.Unmarshal(line, &c); err != nil {
			t.Fatal(err)
		}
		r.columns = append(r.columns, c)
	}
	return r
}

func (r recording) index(typ byte) int {
	return slices.IndexFunc(r.events, func(e []byte) bool { return e[4] == typ })
}

// seal corrects an event's size and checksum.
func seal(event []byte) []byte {
	if end := len(event) - checksumSize; end >= headerSize {
		binary.LittleEndian.PutUint32(event[9:], uint32(len(event)))
		binary.LittleEndian.PutUint32(event[end:], crc32.ChecksumIEEE(event[:end]))
	}
	return event
}

// with returns the recording with another event at an index.
func (r recording) with(i int, event []byte) recording {
	r.events = slices.Clone(r.events)
	r.events[i] = event
	return r
}

// play returns a letter for each event, with the errors between them, and the rows.
func (r recording) play(t *testing.T) (string, string) {
	var outline, rows bytes.Buffer
	d, open := NewDecoder(r.dialect), false
	for _, raw := range r.events {
		d.Feed(raw)
		for e, err := d.Next(); e != nil || err != nil; e, err = d.Next() {
			if e != nil {
				if outline.WriteByte(" ()cqsurp"[e.Kind]); open == (e.Kind == Begin) {
					t.Fatalf("an event is outside its transaction: %s", &outline)
				}
				open, err = e.Kind != Commit, r.print(&rows, e)
			}
			if errors.Is(err, ErrUnreadable) {
				fmt.Fprintf(&outline, "<%v>", err)
			} else if err != nil {
				t.Fatal(err)
			}
		}
	}
	return outline.String(), rows.String()
}

func (r recording) print(out *bytes.Buffer, e *Event) error {
	if e.Kind == Query && e.Statement.Effect(mysqlconn.Name{Database: "test", Table: "t"}, false).Kind != Truncates {
		out.WriteString("another statement\n")
	}
	if e.Kind != Change {
		return nil
	}
	layout, err := e.Rows.Table.Layout(r.columns)
	for more := err == nil; more; {
		var images [2][][]byte
		images[0], images[1], more, err = e.Rows.Next(layout)
		for _, image := range images {
			for i := range image {
				if image[i] == nil {
					image[i] = []byte("NULL")
				}
			}
			if image != nil {
				fmt.Fprintf(out, "%q\n", image)
			}
		}
	}
	return err
}

var flavours = []string{"mysql", "mariadb"}

func TestRecordings(t *testing.T) {
	for flavour, types := range map[string][]byte{"mysql": {payloadEvent, taggedGTIDEvent}, "mariadb": {deflatedQueryEvent, deflatedRowsEventV1 + 1}} {
		r := load(t, flavour)
		if outline, rows := r.play(t); outline != strings.Repeat("(c)(c)(c)(q)", 2) || rows != r.rows {
			t.Errorf("%s has %s, with\n%s", flavour, outline, rows)
		}
		if r.index(types[0]) < 0 || r.index(types[1]) < 0 {
			t.Errorf("%s lacks one of the types %v", flavour, types)
		}
	}
}

func TestNothingIsSkippedSilently(t *testing.T) {
	r := load(t, "mysql")
	retype := func(typ, flags byte) func([]byte) []byte {
		return func(e []byte) []byte { e[4], e[17] = typ, flags; return seal(e) }
	}
	cut := func(e []byte) []byte { return seal(e[:len(e)-9]) }
	for _, c := range []struct {
		typ  byte
		edit func([]byte) []byte
		want string
	}{
		{rowsEvent, retype(99, 0), "(<the binlog has an event of the unknown type 99>)"},
		{rowsEvent, retype(99, ignorable), "()"},
		{rowsEvent, func(e []byte) []byte { e[40]++; return e }, "a wrong checksum"},
		{rowsEvent, func(e []byte) []byte { return e[:30] }, "a malformed event"},
		{rowsEvent, cut, "a malformed row"},
		{payloadEvent, cut, "cannot be expanded"},
		{queryEvent, retype(incidentEvent, 0), "could not log>)"},
		{gtidEvent, retype(anonymousEvent, 0), "without a GTID"},
		{tableMapEvent, retype(99, ignorable), "has not described"},
		{xidEvent, retype(99, ignorable), "(cr)"},
	} {
		i := r.index(c.typ)
		if got, _ := r.with(i, c.edit(bytes.Clone(r.events[i]))).play(t); !strings.Contains(got, c.want) || !strings.HasSuffix(got, "(c)(q)") {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestLimits(t *testing.T) {
	// Arrays within arrays, whose elements all share their bytes.
	nest := func(depth, elements int) []byte {
		le, array := binary.LittleEndian, []byte{0, 0, 4, 0}
		for start := 4 + 3*elements; depth > 1; depth-- {
			array = slices.Concat(le.AppendUint16([]byte{byte(elements), 0}, uint16(start+len(array))), bytes.Repeat([]byte{jsonArray, byte(start), 0}, elements), array)
		}
		return printJSON([]byte{}, append([]byte{jsonArray}, array...))
	}
	if nest(maxJSONDepth, 1) == nil || nest(maxJSONDepth+1, 1) != nil || nest(50, 2) != nil {
		t.Error("JSON is not bounded as stated")
	}
	for _, size := range []int{-1, mysqlconn.MaxPacket, mysqlconn.MaxPacket + 1} {
		if buffer, err := readExactly(strings.NewReader("short"), nil, size); err == nil || cap(buffer) > 1<<20 {
			t.Errorf("the false size %d takes %d bytes, with %v", size, cap(buffer), err)
		}
	}
	cache, tableMap := tableCache{}, make([]byte, 1<<20)
	for id := 0; cache.define(&cursor{rest: tableMap}, nil) == nil; id++ {
		if copy(tableMap, strconv.Itoa(id)); id > maxMaps>>20 {
			t.Fatal("the cache grows without a bound")
		}
	}
	if cache.release(); len(cache.byID) > 0 {
		t.Error("the cache stays full")
	}
}

// transactions returns a function that decodes the recording's first three transactions, which have four images.
func (r recording) transactions(t testing.TB) func() {
	d, first := NewDecoder(r.dialect), max(r.index(gtidEvent), r.index(mariaDBGTIDEvent))
	d.checksums = true
	var table *Table
	var layout *Layout
	var read Set
	return func() {
		for i, commits := first, 0; commits < 3; {
			switch e, err := d.Next(); {
			case err != nil:
				t.Fatal(err)
			case e == nil:
				d.Feed(r.events[i])
				i++
			case e.Kind == Commit:
				read.Add(e.GTID)
				commits++
			case e.Kind == Change:
				rows := e.Rows
				if rows.Table != table {
					table = rows.Table
					layout, _ = table.Layout(r.columns)
				}
				if _, _, ok, err := rows.Next(layout); !ok {
					t.Fatal(err)
				}
			}
		}
	}
}

func TestDecodingDoesNotAllocate(t *testing.T) {
	for _, flavour := range flavours {
		if n := testing.AllocsPerRun(20, load(t, flavour).transactions(t)); n != 0 {
			t.Errorf("%s: %v allocations", flavour, n)
		}
	}
}

func BenchmarkTransactions(b *testing.B) {
	decode := load(b, "mysql").transactions(b)
	for b.Loop() {
		decode()
	}
}

// FuzzDecoder replaces one event of a recording, with a valid checksum.
func FuzzDecoder(f *testing.F) {
	recordings := map[bool]recording{false: load(f, "mysql"), true: load(f, "mariadb")}
	for mariaDB, r := range recordings {
		for i, event := range r.events {
			f.Add(mariaDB, uint8(i), event)
		}
	}
	f.Fuzz(func(t *testing.T, mariaDB bool, index uint8, event []byte) {
		r := recordings[mariaDB]
		i := int(index) % len(r.events)
		r = r.with(i, seal(bytes.Clone(event)))
		r.events = slices.Concat(r.events[:1], r.events[max(i-3, 0):min(i+3, len(r.events))])
		r.play(t)
	})
}

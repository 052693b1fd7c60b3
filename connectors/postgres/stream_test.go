package postgres

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/contract/connectorenv"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

const recordedTable = 0x4003

// The recorded transactions.
var first, second = commit{0x152b5d0, 0x30683e78e137c + serverEpoch}, commit{0x152d268, 0x30683e78e45c6 + serverEpoch}

// recorded returns the messages of testdata/stream.hex.
func recorded(t testing.TB) (messages [][]byte) {
	text, err := os.ReadFile("testdata/stream.hex")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if data, err := hex.DecodeString(strings.TrimSpace(line)); err == nil {
			messages = append(messages, wrap(data))
		}
	}
	return messages
}

func wrap(data []byte) []byte { return slices.Concat([]byte{kindData}, make([]byte, 24), data) }

func column(t testing.TB, name, typ string) columnar.Column {
	parsed, err := columnar.ParseType(typ)
	if err != nil {
		t.Fatal(err)
	}
	return columnar.Column{Name: name, Type: parsed}
}

// offline is a stream and its reader, without a server.
type offline struct {
	*stream
	reads     []*connectors.Read // without their rows
	rows      [][]string         // by read
	clockRead int64
}

func newOffline(t testing.TB, m capture.Mode, at position, columns []columnar.Column, fields []field) *offline {
	schema, _ := columnar.NewSchema(columns...)
	src := &source{config: &config{Declaration: capture.Declaration{Schema: schema, Mode: m}}}
	if m == capture.AsTable {
		src.Key = []string{"id"}
	}
	src.env = src.env.WithService(connectorenv.RecordParts{"op"})
	at.Version = positionVersion
	at, _ = decodePosition(at.encode())
	r, err := newReader([]*source{src}, []position{at})
	if err != nil {
		t.Fatal(err)
	}
	s := newSession(r.sources, r.sent)
	only := s.members[0]
	s.reader, s.server, s.floor = r, &facts{}, at.LSN
	only.facts, only.fields, only.key = &facts{table: &pg.Table{OID: recordedTable}}, fields, []int{0}
	if err := s.begin(t.Context()); err != nil {
		t.Fatal(err)
	}
	o := &offline{stream: newStream(s)}
	o.loadedAt = 1
	return o
}

func newRecorded(t testing.TB, m capture.Mode, at position) *offline {
	return newOffline(t, m, at, []columnar.Column{column(t, "id", "int64"), column(t, "body", "string|null")}, []field{
		{Column: pg.Column{Name: "id", Declared: pg.Int4, DeclaredModifier: -1}, key: true}, {Column: pg.Column{Name: "body", Declared: pg.Text}},
	})
}

// feed handles the messages. With eager, it ends a chunk after each change.
func (o *offline) feed(ctx context.Context, messages [][]byte, eager bool) error {
	o.reader.Start(ctx, func(ctx context.Context) error {
		for _, data := range messages {
			err := o.step(ctx, data)
			if err == nil && o.pace.HasRows() && (eager || !o.open) {
				err = o.flush(ctx)
			}
			if err != nil {
				return err
			}
		}
		return io.EOF
	})
	defer o.reader.Close()
	for {
		switch all, err := o.reader.Read(ctx); {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case all.Members[0].Waited > 0 || all.Members[0].Bytes > 0 || all.Members[0].Truncated: // not a pause
			o.take(all)
		}
	}
}

func (o *offline) take(all *connectors.ChangefeedRead) {
	read := *all.Members[0]
	read.Partial, read.Timestamps, o.clockRead = all.Partial, slices.Clone(read.Timestamps), all.Clock
	var rows []string
	if read.Truncated {
		rows = append(rows, "truncate")
	}
	for i, offset := range read.Batch.Pos.Offset {
		rows = append(rows, fmt.Sprint(offset, " ", read.Record[0].ValueStr(i), " ", read.Batch.Cols[0].ValueStr(i), " ", read.Batch.Cols[1].ValueStr(i)))
		if read.Batch.Back != nil && read.Batch.Back[i] {
			rows[len(rows)-1] += " back"
		}
		if len(read.Batch.Unchanged.Of(int32(i))) > 0 {
			rows[len(rows)-1] += " unchanged"
		}
	}
	for _, e := range read.Errors {
		rows = append(rows, fmt.Sprintf("%d error %s", e.Offset, e.Raw))
	}
	o.reads, o.rows = append(o.reads, &read), append(o.rows, rows)
}

func TestARecordedStream(t *testing.T) {
	for m, want := range map[capture.Mode][]string{
		capture.AsTable: {"0 insert 1 (null)", "1 update 1 a", "2 delete 1 (null) back", "3 insert 2 a", "4 delete 2 (null) back",
			"5 update 3 (null) unchanged", "truncate", "6 insert 4 b", "7 update 4 c"},
		capture.InsertsOnly: {"0 insert 1 (null)", "1 insert 4 b"},
		capture.AllChanges: {"0 insert 1 (null)", "1 update 1 a", "3 insert 2 a", `2 error {"id":"1"}`, `4 error {"id":"2"}`,
			"7 insert 4 b", "8 update 4 c", `5 error {"id":"3"}`, "6 error {}"},
	} {
		o := newRecorded(t, m, position{})
		if err := o.feed(t.Context(), recorded(t), false); err != nil || !slices.Equal(slices.Concat(o.rows...), want) {
			t.Errorf("mode %d: got %q, %v\nwant %q", m, o.rows, err, want)
		}
		if last := o.reads[len(o.reads)-1]; last.Partial || last.Timestamps[0] != second.Time {
			t.Errorf("mode %d ends with %+v", m, last)
		}
	}
}

func TestEveryPositionResumes(t *testing.T) {
	messages := recorded(t)
	whole := newRecorded(t, capture.AsTable, position{})
	if err := whole.feed(t.Context(), messages, true); err != nil {
		t.Fatal(err)
	}
	for i, read := range whole.reads {
		at, err := decodePosition(read.Next)
		if err != nil || read.Partial != (at.Changes > 0) {
			t.Fatalf("%s: %v, Partial %v", read.Next, err, read.Partial)
		}
		rest := messages
		if at.Last.LSN == second.LSN { // the server describes the table again
			rest = slices.Concat(messages[2:3], messages[8:])
		}
		o := newRecorded(t, capture.AsTable, at)
		if err := o.feed(t.Context(), rest, true); err != nil || !slices.Equal(slices.Concat(o.rows...), slices.Concat(whole.rows[i+1:]...)) {
			t.Errorf("from %s: got %q, %v", read.Next, o.rows, err)
		}
	}
}

// After a stop within a transaction, an edit of the option changes lost or repeated some of its inserts.
func TestAnEditWithinATransactionKeepsEachInsert(t *testing.T) {
	all := recorded(t)
	messages := slices.Concat(all[:3], slices.Repeat(all[3:5], 3), all[7:8]) // an insert and an update, three times
	for before, after := range map[capture.Mode]capture.Mode{capture.AllChanges: capture.InsertsOnly, capture.InsertsOnly: capture.AllChanges} {
		whole := newRecorded(t, before, position{})
		if err := whole.feed(t.Context(), messages, true); err != nil {
			t.Fatal(err)
		}
		for i, read := range whole.reads {
			at, _ := decodePosition(read.Next)
			o := newRecorded(t, after, at)
			err := o.feed(t.Context(), messages, true)
			if got := fmt.Sprint(whole.rows[:i+1], o.rows); err != nil || strings.Count(got, "insert") != 3 {
				t.Errorf("from capture.Mode %d to %d: got %s, %v", before, after, got, err)
			}
		}
	}
}

func TestAKeepaliveMovesThePositionOnlyBetweenTransactions(t *testing.T) {
	keepalive := append(binary.BigEndian.AppendUint64([]byte{kindKeepalive}, 1<<40), make([]byte, 9)...)
	for n, want := range map[int]lsn{4: first.LSN, 8: 1 << 40} {
		o := newRecorded(t, capture.AsTable, position{})
		if err := o.feed(t.Context(), append(recorded(t)[:n], keepalive), false); err != nil || o.cursor != want {
			t.Errorf("after %d messages: at %v, %v", n, o.cursor, err)
		}
	}
}

// A server whose disk was set back kept its slot and timeline, and the source skipped its new commits.
func TestTheStreamMustLeadToThePosition(t *testing.T) {
	for name, c := range map[string]struct {
		at     position
		broken bool
	}{
		"the same commit":              {position{LSN: second.LSN, Last: first}, false},
		"another time":                 {position{LSN: second.LSN, Last: commit{first.LSN, first.Time + 1}}, true},
		"a missing commit":             {position{LSN: first.LSN, Last: commit{7, 1}}, true},
		"a further commit":             {position{LSN: second.LSN + 1, Last: first}, true},
		"a commit after the snapshot":  {position{LSN: second.LSN, Last: commit{LSN: 7}}, true},
		"a part without its time":      {position{LSN: 7, Commit: first.LSN, Changes: 1, Last: commit{first.LSN, anyTime}}, false},
		"another than that part's own": {position{Commit: 7, Changes: 1, Last: commit{7, anyTime}}, true},
	} {
		o := newRecorded(t, capture.AsTable, c.at)
		err := o.feed(t.Context(), recorded(t), false)
		if errors.Is(err, connectors.ErrOutOfRange) != c.broken || (len(slices.Concat(o.rows...)) == 0) != c.broken {
			t.Errorf("%s gives %q, %v", name, o.rows, err)
		}
	}
}

func TestStampsAscendWhileTheServersClockIsBehind(t *testing.T) {
	later := second.Time + 1000
	for want, at := range map[int64]position{later + 2: {Time: later}, later + 1: {Time: later, LSN: first.LSN, Commit: first.LSN, Changes: 1}} {
		o := newRecorded(t, capture.InsertsOnly, at)
		if err := o.feed(t.Context(), recorded(t), false); err != nil {
			t.Fatal(err)
		}
		if stamp := o.reads[len(o.reads)-1].Timestamps[0]; stamp != want || o.clockRead != want+1 {
			t.Errorf("from %+v: the last stamp is %d and the clock %d, want %d and one more", at, stamp, o.clockRead, want)
		}
	}
}

// survive replaces one recorded message, and checks that the stream either reads it or rejects it.
func survive(t *testing.T, messages [][]byte, at uint8, data []byte) {
	if len(data) == 0 {
		return
	}
	messages = slices.Clone(messages)
	messages[int(at)%len(messages)] = data
	var m message
	if m.parse(data) == nil && m.kind == kindRelation {
		return // the stream would consult the catalog
	}
	err := newRecorded(t, capture.Mode(at%3), position{}).feed(t.Context(), messages, false)
	if err != nil && !errors.Is(err, errMalformed) && !errors.Is(err, connectors.ErrOutOfRange) {
		t.Fatalf("%x: %v", data, err)
	}
}

func FuzzStream(f *testing.F) {
	messages := recorded(f)
	for i, data := range messages {
		f.Add(uint8(i), data)
	}
	f.Fuzz(func(t *testing.T, at uint8, data []byte) { survive(t, messages, at, data) })
}

func TestDamagedMessages(t *testing.T) {
	messages, random := recorded(t), rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, data := range messages {
		for n := range data {
			if err := new(message).parse(data[:n]); !errors.Is(err, errMalformed) && data[25] != kindType {
				t.Errorf("%x, cut to %d bytes, gives %v", data, n, err)
			}
		}
	}
	for range testseed.Size(700, 20_000) {
		data := slices.Clone(messages[random.IntN(len(messages))])
		for range 1 + random.IntN(3) {
			data[25+random.IntN(len(data)-25)] = "\x00\x01\x02\x03\xfftnuKONIUDT"[random.IntN(15)]
		}
		survive(t, messages, uint8(random.Uint32()), data)
	}
}

// inserts returns a function that reads a chunk's worth of rows with ten columns.
func inserts(t testing.TB) func() {
	var columns []columnar.Column
	var fields []field
	insert := binary.BigEndian.AppendUint16(append(binary.BigEndian.AppendUint32([]byte{kindInsert}, recordedTable), 'N'), 10)
	for i, c := range slices.Repeat([][2]string{{"int64", "1234567"}, {"string", "some words"}, {"decimal(2)", "49.90"},
		{"float64", "0.25"}, {"timestamp", "2026-01-31 10:00:00.123456+00"}}, 2) {
		columns, fields = append(columns, column(t, fmt.Sprint("c", i), c[0])), append(fields, field{Column: pg.Column{Type: pg.Timestamptz}})
		insert = append(binary.BigEndian.AppendUint32(append(insert, 't'), uint32(len(c[1]))), c[1]...)
	}
	o, insert := newOffline(t, capture.InsertsOnly, position{}, columns, fields), wrap(insert)
	o.open, o.current.LSN, o.members[0].described, o.members[0].layout = true, 1, make([]relationColumn, 10), []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}
	ctx := t.Context()
	o.reader.Start(ctx, func(ctx context.Context) (err error) {
		for err == nil {
			err = o.step(ctx, insert)
		}
		return err
	})
	t.Cleanup(func() { o.reader.Close() })
	return func() {
		for rows := 0; rows < 2*capture.ChunkRows; {
			all, err := o.reader.Read(ctx)
			if err != nil || len(all.Members[0].Errors) > 0 {
				t.Fatal(all, err)
			}
			rows += all.Members[0].Batch.Rows
		}
	}
}

func TestRowsAllocateNothing(t *testing.T) {
	if n := testing.AllocsPerRun(20, inserts(t)); n > capture.ChunkRows/10 {
		t.Errorf("%v allocations for %d rows", n, 2*capture.ChunkRows)
	}
}

func BenchmarkInserts(b *testing.B) {
	read := inserts(b)
	for b.Loop() {
		read()
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*2*capture.ChunkRows), "ns/row")
}

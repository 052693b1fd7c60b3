//go:build unix

package binlog_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

func ourRows(dialect binlog.Dialect, events [][]byte, columns []mysqlconn.Column) (rows [][]string, err error) {
	d := binlog.NewDecoder(dialect)
	for _, raw := range events {
		d.Feed(raw)
		for e, err := d.Next(); e != nil || err != nil; e, err = d.Next() {
			var some [][]string
			if err == nil && e.Kind == binlog.Change {
				some, err = images(e.Rows, columns)
			}
			if rows = append(rows, some...); err != nil {
				return nil, err
			}
		}
	}
	return rows, nil
}

func libraryRows(dialect binlog.Dialect, events [][]byte) (rows [][]any, err error) {
	p := replication.NewBinlogParser()
	defer p.Close()
	p.SetTimestampStringLocation(time.UTC)
	if p.SetRenderJSONAsMySQLText(true); dialect.MariaDB {
		p.SetFlavor("mariadb")
	}
	for _, raw := range events {
		e, err := p.Parse(raw)
		if err != nil {
			return nil, err
		}
		inner := []*replication.BinlogEvent{e}
		if payload, ok := e.Event.(*replication.TransactionPayloadEvent); ok {
			inner = payload.Events
		}
		for _, e := range inner {
			if change, ok := e.Event.(*replication.RowsEvent); ok {
				rows = append(rows, change.Rows...)
			}
		}
	}
	return rows, nil
}

var zeroFraction = regexp.MustCompile(`\.0+$`)

// agree compares a canonical text with go-mysql's value. That converts no character set, label or address.
func agree(c mysqlconn.Column, ours string, value any) bool {
	theirs := fmt.Sprint(value)
	switch v := value.(type) {
	case nil:
		return ours == "NULL"
	case []byte:
		theirs = string(v)
	case float32:
		theirs = fmt.Sprint(float64(v))
	case int64:
		if c.Kind != mysqlconn.Int {
			theirs = fmt.Sprint(uint64(v))
		}
	}
	switch c.Kind {
	case mysqlconn.UUID, mysqlconn.Inet4, mysqlconn.Inet6:
		return true
	case mysqlconn.Char, mysqlconn.Text:
		return ours == theirs || !strings.HasPrefix(c.Collation, "utf8")
	case mysqlconn.Enum, mysqlconn.Set:
		return c.Literal(ours) == theirs || slices.Contains(c.Labels, "")
	case mysqlconn.Binary:
		return strings.TrimRight(ours, "\x00") == strings.TrimRight(theirs, "\x00")
	case mysqlconn.Year:
		return ours == fmt.Sprintf("%04s", theirs)
	case mysqlconn.Time:
		return zeroFraction.ReplaceAllString(ours, "") == zeroFraction.ReplaceAllString(theirs, "")
	case mysqlconn.Timestamp: // it takes the first second for the zero date
		return ours == theirs || strings.HasPrefix(ours, "1970-01-01 00:00:00.")
	case mysqlconn.JSON: // it breaks no lines in base64
		var a, b any
		return ours == theirs || theirs == "" && ours == "null" || !utf8.ValidString(ours) || strings.Contains(ours, `"base64:`) ||
			json.Unmarshal([]byte(ours), &a) == nil && json.Unmarshal([]byte(theirs), &b) == nil && reflect.DeepEqual(a, b)
	}
	return ours == theirs
}

func requireAgreement(t *testing.T, columns []mysqlconn.Column, ours [][]string, theirs [][]any) {
	if len(ours) != len(theirs) {
		t.Fatalf("got %d rows, and go-mysql %d", len(ours), len(theirs))
	}
	for i, c := range columns {
		for row := range ours {
			if !agree(c, ours[row][i], theirs[row][i]) {
				t.Errorf("%.40s: got %.200q, and go-mysql %#.200v", c.TypeName, ours[row][i], theirs[row][i])
				break
			}
		}
	}
}

func testLibrary(s *server) {
	dialect, err := binlog.LoadDialect(s.Context(), s.root)
	s.check(err)
	defer s.compress(false)
	for seed := range testseed.Range(2) {
		s.Log("seed", seed)
		s.compress(seed%2 == 0)
		file := s.rotate()
		s.fill("library", samples(s.db.Version, ^seed), "")
		s.rotate()
		events, columns := readEvents(s, filepath.Join(s.db.Dir, file)), s.columns("library")
		ours, err := ourRows(dialect, events, columns)
		s.check(err)
		theirs, err := libraryRows(dialect, events)
		if s.check(err); len(ours) != sampleRows {
			s.Fatalf("got %d rows", len(ours))
		}
		requireAgreement(s.T, columns, ours, theirs)
	}
}

// FuzzRows replaces the rows of a recorded insert. What both decoders accept, they must read alike.
func FuzzRows(f *testing.F) {
	var columns []mysqlconn.Column
	for line := range bytes.Lines(readFile(f, recordings+"mysql.columns")) {
		columns = append(columns, mysqlconn.Column{})
		if err := json.Unmarshal(line, &columns[len(columns)-1]); err != nil {
			f.Fatal(err)
		}
	}
	events, dialect := readEvents(f, recordings+"mysql.binlog"), binlog.Dialect{Charsets: map[int]binlog.Charset{46: {Name: "utf8mb4"}}}
	at := slices.IndexFunc(events, func(e []byte) bool { return e[4] == byte(replication.WRITE_ROWS_EVENTv2) })
	insert, headers := events[at], replication.EventHeaderSize+11+(len(columns)+7)/8
	f.Add(insert[headers : len(insert)-crc32.Size])
	f.Fuzz(func(t *testing.T, rows []byte) {
		event := slices.Concat(insert[:headers], rows)
		binary.LittleEndian.PutUint32(event[9:], uint32(len(event)+crc32.Size))
		events := append(events[:at:at], binary.LittleEndian.AppendUint32(event, crc32.ChecksumIEEE(event)))
		if ours, err := ourRows(dialect, events, columns); err == nil {
			if theirs, err := libraryRows(dialect, events); err == nil {
				requireAgreement(t, columns, ours, theirs)
			}
		}
	})
}

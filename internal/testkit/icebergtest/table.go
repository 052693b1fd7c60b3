package icebergtest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/avro"
	"github.com/millrace/millrace/connectors/codec/parquet"
)

// Table is a table's metadata.
type Table struct {
	FormatVersion int               `json:"format-version"`
	UUID          string            `json:"table-uuid"`
	Location      string            `json:"location"`
	LastSequence  int64             `json:"last-sequence-number"`
	SchemaID      int               `json:"current-schema-id"`
	Schemas       []json.RawMessage `json:"schemas"`
	SpecID        int               `json:"default-spec-id"`
	Specs         []json.RawMessage `json:"partition-specs"`
	Properties    map[string]string `json:"properties"`
	CurrentID     int64             `json:"current-snapshot-id"` // follows the ref main
	Snapshots     []Snapshot        `json:"snapshots"`
	Refs          map[string]Ref    `json:"refs"`
}

// Snapshot is one of a Table.
type Snapshot struct {
	ID           int64             `json:"snapshot-id"`
	ParentID     int64             `json:"parent-snapshot-id,omitempty"`
	Sequence     int64             `json:"sequence-number"`
	TimestampMs  int64             `json:"timestamp-ms"`
	ManifestList string            `json:"manifest-list"`
	Summary      map[string]string `json:"summary"`
	SchemaID     int               `json:"schema-id"`
}

// Ref is a branch or a tag.
type Ref struct {
	Type         string `json:"type,omitempty"`
	SnapshotID   int64  `json:"snapshot-id"`
	MinSnapshots int    `json:"min-snapshots-to-keep,omitempty"`
}

// Current returns the snapshot of the branch main. It is zero if there is none, or no table.
func (t *Table) Current() Snapshot {
	for _, s := range cmp.Or(t, &Table{}).Snapshots {
		if s.ID == t.CurrentID {
			return s
		}
	}
	return Snapshot{}
}

// Table returns a copy of a table's metadata, or nil.
func (s *Server) Table(name string) *Table {
	s.mu.Lock()
	defer s.mu.Unlock()
	return decodeTable(s.tables[name])
}

// SetTable replaces a table's metadata. With nil it drops the table.
func (s *Server) SetTable(name string, t *Table) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.tables, name)
	if t != nil {
		s.tables[name] = t.encode()
	}
}

// DataFile is a file of a snapshot.
type DataFile struct {
	codec.File
	URL  string
	Rows int64

	addedBy any // the ID of a snapshot
}

// Files returns the data files of a snapshot. Like Rows, it panics if the table is damaged.
func (s *Server) Files(of Snapshot) (files []DataFile) {
	if of.ID == 0 {
		return nil
	}
	const manifestPath, status, deleted, dataFile, filePath, recordCount = 500, 0, int64(2), 2, 100, 103
	const snapshotID = 1
	check(avro.ReadRecords(s.existing(of.ManifestList), func(manifest avro.Record) error {
		return avro.ReadRecords(s.existing(manifest[manifestPath].(string)), func(entry avro.Record) error {
			f := entry[dataFile].(avro.Record)
			if entry[status] != deleted {
				content := bytes.NewReader(s.existing(f[filePath].(string)))
				files = append(files, DataFile{codec.File{ReaderAt: content, Size: content.Size()}, f[filePath].(string), f[recordCount].(int64), entry[snapshotID]})
			}
			return nil
		})
	}))
	return files
}

// Rows returns a table's rows in JSON, with the columns that their files have.
func (s *Server) Rows(name string) (rows []string) {
	for _, f := range s.Files(s.Table(name).Current()) {
		rows = append(rows, f.rows()...)
	}
	return rows
}

// Tables returns the rows of a namespace's tables in JSON, with the columns of their current schemas. No snapshot may
// have expired, and files must have all columns of their schemas, in order.
func (s *Server) Tables(namespace string) map[string][]string {
	s.mu.Lock()
	tables := map[string]*Table{}
	for _, name := range s.namesIn(namespace) {
		tables[name] = decodeTable(s.tables[namespace+"."+name])
	}
	s.mu.Unlock()
	all := map[string][]string{}
	for name, t := range tables {
		all[name] = nil
		for _, f := range s.Files(t.Current()) {
			all[name] = append(all[name], t.currentRows(f)...)
		}
	}
	return all
}

func (t *Table) currentRows(f DataFile) (rows []string) {
	added := t.Snapshots[slices.IndexFunc(t.Snapshots, func(s Snapshot) bool { return s.ID == f.addedBy })]
	then, now := t.fields(added.SchemaID), t.fields(t.SchemaID)
	for _, text := range f.rows() {
		stored, row := valuesByID(text, then), map[string]json.RawMessage{}
		for _, f := range now {
			row[f.Name] = stored[f.ID]
		}
		current, err := json.Marshal(row)
		check(err)
		rows = append(rows, string(current))
	}
	return rows
}

type field struct {
	ID   int
	Name string
}

func (t *Table) fields(schemaID int) []field {
	var schema struct{ Fields []field }
	check(json.Unmarshal(t.Schemas[schemaID], &schema))
	return schema.Fields
}

// valuesByID goes by the order of an object's members, since a file spells unusual names differently.
func valuesByID(object string, fields []field) map[int]json.RawMessage {
	values, d := map[int]json.RawMessage{}, json.NewDecoder(strings.NewReader(object))
	_, _ = d.Token() // the brace
	for _, f := range fields {
		var value json.RawMessage
		_, _ = d.Token() // the name
		check(d.Decode(&value))
		values[f.ID] = value
	}
	return values
}

func (f DataFile) rows() (rows []string) {
	printRow, err := parquet.Format.PrintFile(f.File)
	check(err)
	for row := range f.Rows {
		text, err := printRow(nil, row)
		check(err)
		rows = append(rows, string(text))
	}
	return rows
}

func (s *Server) existing(url string) []byte {
	content := s.object(url)
	if content == nil {
		panic(fmt.Sprintf("a snapshot needs %s, which does not exist", url))
	}
	return content
}

func (t *Table) encode() []byte {
	t.CurrentID = cmp.Or(t.Refs["main"].SnapshotID, -1)
	text, err := json.Marshal(t)
	check(err)
	return text
}

func decodeTable(text []byte) (t *Table) {
	if text != nil {
		check(json.Unmarshal(text, &t))
	}
	return t
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

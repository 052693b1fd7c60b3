// Package table implements version 2 of Apache Iceberg's table format: metadata, manifests, snapshots and their
// expiry. It knows neither a catalog nor the content of data files.
//
//	metadata → snapshot → manifest list → manifests → data files
package table

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// FormatVersion is the only one that this package writes.
const FormatVersion = 2

// Main is the branch that readers see.
const Main = "main"

// Storage holds a table's files by their URLs. Its errors name the file.
type Storage interface {
	Get(ctx context.Context, path string, limitBytes int64) ([]byte, error)
	Create(ctx context.Context, path string, write func(io.Writer) error) error
}

// Metadata is the part of a table's metadata that a writer needs.
type Metadata struct {
	FormatVersion int               `json:"format-version"`
	UUID          string            `json:"table-uuid"`
	Location      string            `json:"location"`
	LastSequence  int64             `json:"last-sequence-number"`
	UpdatedMs     int64             `json:"last-updated-ms"`
	LastColumnID  int               `json:"last-column-id"`
	SchemaID      int               `json:"current-schema-id"`
	Schemas       []Schema          `json:"schemas"`
	SpecID        int               `json:"default-spec-id"`
	Specs         []Spec            `json:"partition-specs"`
	Properties    map[string]string `json:"properties"`
	CurrentID     int64             `json:"current-snapshot-id"` // 0 or -1 for none
	Snapshots     []Snapshot        `json:"snapshots"`
	Refs          map[string]Ref    `json:"refs"`
}

// Snapshot is the state of a table after one commit.
type Snapshot struct {
	ID           int64             `json:"snapshot-id"`
	ParentID     int64             `json:"parent-snapshot-id,omitempty"`
	Sequence     int64             `json:"sequence-number"`
	TimestampMs  int64             `json:"timestamp-ms"`
	ManifestList string            `json:"manifest-list"`
	Summary      map[string]string `json:"summary"`
	SchemaID     int               `json:"schema-id"`
}

// Ref is a branch or a tag. Its limits, unless they are 0, replace the table's.
type Ref struct {
	Type         string `json:"type"`
	SnapshotID   int64  `json:"snapshot-id"`
	MinSnapshots int64  `json:"min-snapshots-to-keep,omitempty"`
	MaxAgeMs     int64  `json:"max-snapshot-age-ms,omitempty"`
	MaxRefAgeMs  int64  `json:"max-ref-age-ms,omitempty"`
}

// Schema returns the schema with an ID, or nil.
func (m *Metadata) Schema(id int) *Schema {
	return find(m.Schemas, func(s Schema) bool { return s.ID == id })
}

// LastFieldID returns the highest ID that a field has ever had.
func (m *Metadata) LastFieldID() int {
	id := m.LastColumnID
	for _, s := range m.Schemas {
		id = max(id, s.Fields.LastID())
	}
	return id
}

// Spec returns the partition spec with an ID, or nil.
func (m *Metadata) Spec(id int) *Spec { return find(m.Specs, func(s Spec) bool { return s.ID == id }) }

// Current returns the snapshot of Main, or nil.
func (m *Metadata) Current() *Snapshot {
	return find(m.Snapshots, func(s Snapshot) bool { return s.ID == m.CurrentID })
}

// RolledBack reports whether Main is known not to descend from the snapshot with a sequence number.
func (m *Metadata) RolledBack(sequence int64) bool {
	byID, s := m.snapshotsByID(), m.Current()
	for s != nil && s.Sequence > sequence && s.ParentID > 0 {
		delete(byID, s.ID) // so that a cycle ends
		if s = byID[s.ParentID]; s == nil {
			return false // the rest has expired
		}
	}
	return s == nil || s.Sequence != sequence
}

// DataFolder returns the URL under which data files are written, with its slash.
func (m *Metadata) DataFolder() string { return m.folder("data") }

// MetadataFolder is DataFolder for manifests and their lists.
func (m *Metadata) MetadataFolder() string { return m.folder("metadata") }

// NewDataPath returns the URL of a Parquet file that does not exist.
func (m *Metadata) NewDataPath() string { return m.DataFolder() + uuid.NewString() + ".parquet" }

func (m *Metadata) folder(kind string) string {
	return strings.TrimRight(cmp.Or(m.Properties["write."+kind+".path"], strings.TrimRight(m.Location, "/")+"/"+kind), "/") + "/"
}

func (m *Metadata) snapshotsByID() map[int64]*Snapshot {
	byID := make(map[int64]*Snapshot, len(m.Snapshots))
	for i, s := range m.Snapshots {
		byID[s.ID] = &m.Snapshots[i]
	}
	return byID
}

func find[T any](in []T, matches func(T) bool) *T {
	if i := slices.IndexFunc(in, matches); i >= 0 {
		return &in[i]
	}
	return nil
}

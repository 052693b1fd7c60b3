package postgres

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// origin identifies what a position refers to. The server reports no error if any of it is replaced. It is never modified.
type origin struct {
	System      string            `json:"system"`
	Timeline    int64             `json:"timeline"`
	Slot        string            `json:"slot"`
	Table       uint32            `json:"table"`
	Publication string            `json:"publication"` // see publication.Identity
	Columns     map[string]string `json:"columns"`     // see columnIdentity
	Key         []string          `json:"key"`         // the primary key

	// Any of the rest can be missing in an origin of an earlier release. Only the server has them, so the next session adds them.
	PublicationName    string            `json:"publication_name,omitempty"`
	PublicationVersion string            `json:"publication_version,omitempty"`
	AllChanges         bool              `json:"all_changes,omitempty"` // the source reads more than inserts
	NoSnapshot         bool              `json:"no_snapshot,omitempty"` // it began without one
	Files              string            `json:"files,omitempty"`       // a checksum of each relation.File
	Versions           map[string]string `json:"versions,omitempty"`    // see tableFacts.Versions
	Labels             map[string]labels `json:"labels,omitempty"`
	Zone               string            `json:"zone,omitempty"` // if a table's keys depend on it
	KeyIndexes         []keyIndex        `json:"key_indexes,omitempty"`
	Nested             map[string]string `json:"nested,omitempty"`        // see columnState
	NestedLabels       map[string]labels `json:"nested_labels,omitempty"` // see nestedTypes
	partitioning
}

// keyIndex identifies an index that keeps a table's key unique. A longer varchar replaces only its OID, and VACUUM FULL
// or REINDEX only its file.
type keyIndex struct {
	OID  uint32 `json:"oid"`            // of its constraint, if it has one
	File uint32 `json:"file,omitempty"` // 0 if it is partitioned
}

func (k keyIndex) continues(was keyIndex) bool {
	return k.OID == was.OID || k.File != 0 && k.File == was.File
}

// anyContinues reports whether some index has kept a key unique all along.
func anyContinues(before, now []keyIndex) bool {
	return slices.ContainsFunc(now, func(k keyIndex) bool { return slices.ContainsFunc(before, k.continues) })
}

// labels stands for an enum's labels, in the order of their creation. So an added label changes no earlier checksum.
type labels struct {
	Count    int    `json:"count"`
	Checksum string `json:"checksum"`
	Versions string `json:"versions,omitempty"` // a checksum of pg.Column.LabelVersions, if it was recorded
}

func labelsOf(c pg.Column) labels { return firstLabels(c, len(c.Labels)) }

func firstLabels(c pg.Column, count int) labels {
	sum := func(all []string) string { return checksum(strings.Join(all[:min(max(count, 0), len(all))], "\x00")) }
	return labels{count, sum(c.Labels), sum(c.LabelVersions)}
}

// renamed reports whether one of these labels now has another name in a column's enum.
func (l labels) renamed(c pg.Column) bool { return l.Checksum != firstLabels(c, l.Count).Checksum }

// altered also finds a label that was renamed back. The stream and snapshots print the name that a label has at the
// moment, so rows may have been read with the other name.
func (l labels) altered(c pg.Column) bool {
	return l.Versions != "" && l.Versions != firstLabels(c, l.Count).Versions
}

// originOf returns the origin that follows was. The facts must have no faults.
func (m *member) originOf(f *facts, was *origin) *origin {
	s := m.session
	o := &origin{
		System: s.history.system, Timeline: s.history.timeline, Slot: s.slotName, Table: f.table.OID, Key: f.table.Key,
		Publication: f.publication.Identity, PublicationName: f.publicationName, PublicationVersion: f.publication.Version,
		AllChanges: m.Mode != capture.InsertsOnly, NoSnapshot: !m.Snapshot && (was.NoSnapshot || was.isPartial()), Files: f.files(), Zone: m.keyZone(f),
		KeyIndexes: m.keyIndexes(f),
		Columns:    map[string]string{}, Versions: map[string]string{}, Labels: map[string]labels{},
		Nested: map[string]string{}, NestedLabels: map[string]labels{}, partitioning: f.partitioning(),
	}
	for _, name := range m.ColumnNames() {
		c := f.table.Column(name)
		if c == nil { // it is unused
			continue
		}
		o.Columns[name], o.Versions[name] = columnIdentity(*c), f.Versions[name]
		if c.Labels != nil {
			o.Labels[name] = labelsOf(*c)
		}
		nested := f.Nested[name]
		if nested.Version != "" && (c.Labels == nil || c.Array && m.Follows()) {
			o.Nested[name] = nested.Version
		}
		if c.Labels == nil && nested.Labels != nil {
			o.NestedLabels[name] = labelsOf(pg.Column{Labels: nested.Labels})
		}
	}
	return o
}

// isPartial reports whether the origin lacks PublicationName and all fields after it.
func (o *origin) isPartial() bool { return o.Files == "" }

func (o *origin) encode() []byte {
	data, _ := json.Marshal(o) // it holds only strings and numbers
	return data
}

func (f *facts) files() string {
	var files []int64
	for _, r := range f.Relations {
		files = append(files, r.File)
	}
	slices.Sort(files)
	return checksum(fmt.Sprint(files))
}

// keyIndexes returns those on the key of a table. A stream has none.
func (c *config) keyIndexes(f *facts) (all []keyIndex) {
	for _, u := range f.Unique {
		if c.Mode == capture.AsTable && c.isKey(u.Columns) {
			all = append(all, u.Index)
		}
	}
	return all
}

// keyZone returns the zone in which a table's key is read, or "" if it needs none.
func (c *config) keyZone(f *facts) string {
	return c.KeyZone(func(name string) bool {
		column := f.table.Column(name)
		return column != nil && column.Type != pg.Timestamptz
	})
}

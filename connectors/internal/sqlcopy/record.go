package sqlcopy

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/contract/dbcopy"
)

const (
	// RecordsTable has a row for each table of each sink.
	RecordsTable  = "millrace_tables"
	recordVersion = 1
)

// recordColumns are those of RecordsTable. The last has the record, and those from source on repeat it for people.
var recordColumns = []Column{{Name: "id", Type: "varchar(32)", Key: true}, {Name: "pipeline", Type: "text"}, {Name: "sink", Type: "text"},
	{Name: "source", Type: "text"}, {Name: "target", Type: "text"}, {Name: "state", Type: "text"}, {Name: "reason", Type: "text"},
	{Name: "fix", Type: "text"}, {Name: "definition", Type: "text"}}

// record is what the sink knows of one table of the source. The names of its fields are stored.
type record struct {
	Version int
	Source  *dbcopy.Table // the latest definition
	// Orphan is set if the sink has lost track of the source's IDs. The next table with its Target continues it.
	Orphan  bool `json:",omitempty"`
	Dropped bool `json:",omitempty"` // by the source
	// Target is the name that is reserved for Copy.
	Target Name
	// Copy is what readers see. Staged takes a snapshot, and Compared that of a comparison.
	Copy, Staged, Compared *table      `json:",omitempty"`
	Suspended              *suspension `json:",omitempty"`

	id    string // of its row
	saved string // as the row has it
}

type suspension struct {
	Reason, Fix string
	BySource    bool `json:",omitempty"`
}

func (r *record) tables() []**table { return []**table{&r.Copy, &r.Staged, &r.Compared} }

// tableFor returns the table that takes the changes with a definition, or nil.
func (r *record) tableFor(source *dbcopy.Table) *table {
	switch {
	case r.Staged.takes(source):
		return r.Staged
	case r.Copy.takes(source):
		return r.Copy
	}
	return nil
}

// halt leaves the copy as it is until the next snapshot.
func (r *record) halt() {
	r.Staged, r.Compared = nil, nil
	if r.Copy != nil {
		r.Copy.Snapshot = noSnapshot
	}
}

func (r *record) needsSnapshot() bool {
	t := r.tableFor(r.Source)
	return (t == nil || t.Doubtful) && !r.Orphan && !r.Dropped && (r.Suspended == nil || !r.Suspended.BySource)
}

// obsolete reports whether nothing is left to record.
func (r *record) obsolete() bool { return (r.Dropped || r.Orphan) && r.Copy == nil && r.Staged == nil }

func (r *record) state() string {
	switch {
	case r.Orphan:
		return "abandoned"
	case r.Suspended != nil:
		return "suspended"
	case r.Staged != nil || r.needsSnapshot():
		return "snapshot"
	}
	return "current"
}

func (s *sink) recordsSQL() string { return Name{s.home, RecordsTable}.SQL(s.conn) }

// ownSQL is the condition for the sink's rows of RecordsTable.
func (s *sink) ownSQL() string {
	return fmt.Sprintf("(pipeline = %s AND sink = %s)", s.conn.Text(s.env.Pipeline), s.conn.Text(dbcopy.Owner(s.env)))
}

func (s *sink) loadRecords(ctx context.Context) error {
	rows, err := s.conn.Query(ctx, "SELECT id, definition FROM "+s.recordsSQL()+" WHERE "+s.ownSQL()+" ORDER BY source")
	s.records = nil
	for _, row := range rows {
		r := &record{id: row[0], saved: row[1]}
		if json.Unmarshal([]byte(r.saved), r) != nil || r.Version != recordVersion || r.Source == nil {
			return fmt.Errorf("the row %q of %s is damaged, or from a later release; upgrade Millrace, or delete the row", r.id, Name{s.home, RecordsTable})
		}
		s.records = append(s.records, r)
	}
	return err
}

// save writes a record if it has changed.
func (s *sink) save(ctx context.Context, r *record) error {
	where := " WHERE id = " + s.conn.Text(r.id)
	if r.obsolete() {
		return s.conn.Run(ctx, "DELETE FROM "+s.recordsSQL()+where)
	}
	definition, err := json.Marshal(r)
	if err != nil || string(definition) == r.saved {
		return err
	}
	var why suspension
	if r.Suspended != nil {
		why = *r.Suspended
	}
	target := ""
	if r.Target != (Name{}) {
		target = r.Target.String()
	}
	values := []string{r.id, s.env.Pipeline, dbcopy.Owner(s.env), dbcopy.Display(r.Source.Schema, r.Source.Name), target, r.state(), why.Reason, why.Fix, string(definition)}
	names, _ := Idents(s.conn, recordColumns)
	var set []string
	for i, value := range values {
		values[i] = s.conn.Text(value)
		set = append(set, names[i]+" = "+values[i])
	}
	sql := "UPDATE " + s.recordsSQL() + " SET " + list(set) + where
	if r.saved == "" {
		sql = fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", s.recordsSQL(), list(names), list(values))
	}
	r.saved = string(definition)
	return s.conn.Run(ctx, sql)
}

func list(items []string) string { return strings.Join(items, ", ") }

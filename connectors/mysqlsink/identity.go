package mysqlsink

import (
	"context"
	"errors"
	"regexp"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

const (
	// anyRow is the witness of a table in which the sink cannot find a row of its own.
	anyRow = "TRUE"
	// maxWitnessValue is the length of the longest literal that a witness has outside of the key.
	maxWitnessValue = 200

	comparison = "`([^`]|``)+` <=> " + `(NULL|-?\d[\d.]*(e[-+]\d+)?|'[-\d:.T ]+'|(_utf8mb4 )?X'[\da-f]*')`
)

// witnessForm keeps whoever can write the markers from running SQL as the sink's user.
var witnessForm = regexp.MustCompile("^(" + anyRow + "|" + comparison + "( AND " + comparison + ")*)$")

// identity tells a table from another of its name.
//
// The server has no lasting ID for that. A table's time of creation changes when it is dropped and created, but
// also with ALTER TABLE, a restored dump and a failover. Those keep the rows. So a table with another time is the
// same if it has the witness: the row that this writer wrote last, which no other writer changes.
type identity struct {
	created string
	witness string // a condition; empty if there was no row
}

// identify compares the table with a marker's identity, and notes the present one.
func (s *session) identify(ctx context.Context, was identity) (replaced bool, _ error) {
	row, err := s.conn.Row(ctx, "SELECT MAX(create_time) FROM information_schema.tables WHERE "+s.inCatalog())
	if err != nil {
		return false, err
	}
	if !witnessForm.MatchString(was.witness) {
		was.witness = ""
	}
	s.identity = identity{row[0], was.witness}
	if row[0] == was.created || was.witness == "" {
		return false, nil
	}
	found, err := s.find(ctx, was.witness)
	return !found, err
}

// chooseWitness returns the most telling one that the table has. A trigger may have changed the row that was written.
func (s *session) chooseWitness(ctx context.Context) (string, error) {
	candidates := append(s.writer.witnesses(), s.identity.witness)
	if !s.Rows.Changes || s.Writers == 1 { // or another writer could delete the last row
		candidates = append(candidates, anyRow)
	}
	for _, witness := range candidates {
		if found, err := s.find(ctx, witness); found || err != nil {
			return witness, err
		}
	}
	return "", nil
}

// find looks for a witness. If the server cannot evaluate it, as after a column was renamed, any row passes for it.
func (s *session) find(ctx context.Context, witness string) (bool, error) {
	if witness == "" {
		return false, nil
	}
	rows, err := s.conn.Query(ctx, "SELECT 1 FROM "+s.Table.SQL()+" WHERE "+witness+" LIMIT 1")
	if witness != anyRow && mysqlconn.Code(err) != 0 && !errors.Is(err, connectors.ErrTransient) {
		return s.find(ctx, anyRow)
	}
	return len(rows) > 0, err
}

// witnesses returns conditions for the last row that was written, by its values and by its key, if an index serves them.
func (w *writer) witnesses() []string {
	key := w.Rows.Key
	if key == nil {
		key = w.table.Key
	}
	if w.written == nil || key == nil || !hasNames(w.Rows.Names(), key) {
		return nil
	}
	var all, keys []string
	for i, value := range strings.Split(string(w.written), ",") {
		f := w.fields[i]
		same := f.name + " <=> " + value
		if hasName(key, f.column.Name) {
			all, keys = append(all, same), append(keys, same)
		} else if len(value) <= maxWitnessValue && f.column.Kind != mysqlconn.JSON && !f.Type.Nested() {
			all = append(all, same)
		}
	}
	return []string{strings.Join(all, " AND "), strings.Join(keys, " AND ")}
}

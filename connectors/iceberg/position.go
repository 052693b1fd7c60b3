package iceberg

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
)

var positionName = regexp.MustCompile(`^millrace\.[0-9a-f]{32}$`)

// position is what a table has of one outbox. It is JSON in a property of the table, since any program may expire a
// snapshot and its summary. The positions of earlier UIDs stay, or a replaced worker could repeat a first delivery.
type position struct {
	To       int64  `json:"to"` // the offset after its last row
	Pipeline string `json:"pipeline"`

	// Of the last delivery:
	Delivery string `json:"delivery"` // its ID; "" if the table has none
	Snapshot int64  `json:"snapshot,string"`
	Sequence int64  `json:"sequence"`           // of that snapshot
	Schema   int    `json:"schema"`             // by which a repeat finds the same rejected rows
	Rejected int    `json:"rejected,omitempty"` // their number

	Columns string   `json:"columns"` // a hash of those of the rows
	Fields  fieldIDs `json:"fields"`
}

func positionProperty(uid connectors.UID) string { return "millrace." + uid.String() }

// positionProperties lists those that a table has, from the oldest UID to the newest.
func positionProperties(loaded *catalog.Table) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(loaded.Properties)), func(name string) bool { return !positionName.MatchString(name) })
}

// positionIn reports whether a table has a valid position under a name.
func positionIn(loaded *catalog.Table, property string) (p position, ok bool) {
	ok = json.Unmarshal([]byte(loaded.Properties[property]), &p) == nil && p.Delivery != ""
	return p, ok
}

func (p position) String() string {
	text, _ := json.Marshal(p) // it has only numbers and strings
	return string(text)
}

func (t *target) columnsHash() string {
	return fmt.Sprintf("%016x", xxh3.HashString(t.columns.String()))
}

// knownFields returns the fields to which the pipeline has last written these very columns, or nil.
func (t *target) knownFields(loaded *catalog.Table, env connectors.Env) fieldIDs {
	for _, name := range slices.Backward(positionProperties(loaded)) {
		if p, ok := positionIn(loaded, name); ok && p.Pipeline == env.Pipeline && p.Columns == t.columnsHash() {
			return p.Fields
		}
	}
	return nil
}

// verify implements connectors.OutboxPlan.Verify.
func (t *target) verify(ctx context.Context, env connectors.Env, d connectors.Delivered) (f connectors.Finding, _ error) {
	err := t.visit(ctx, env, func(_ *session, loaded *catalog.Table) error {
		var at position
		at, f.Verdict = t.compare(loaded, d)
		if loaded != nil && !f.Broken {
			f.Behind, f.Target = at.To < d.To, loaded.UUID
		} else if !f.Broken {
			f.Behind = t.create // an empty delivery creates it
		}
		return nil
	})
	return f, err
}

// earlierResults implements connectors.OutboxPlan.EarlierResults. Only a stream can share its target with other writers.
func (t *target) earlierResults(ctx context.Context, env connectors.Env) (found *connectors.EarlierResults, _ error) {
	err := t.visit(ctx, env, func(_ *session, loaded *catalog.Table) error {
		if loaded == nil || loaded.Current() == nil || loaded.Current().Summary["total-records"] == "0" {
			return nil
		}
		var writers []string
		if t.mode == appendMode {
			for _, property := range positionProperties(loaded) {
				if at, ok := positionIn(loaded, property); ok {
					writers = append(writers, at.Pipeline)
				}
			}
			if len(writers) == 0 {
				return nil
			}
		}
		found = &connectors.EarlierResults{Target: "table " + t.name.String(), Remedy: "drop the table", Writers: writers}
		return nil
	})
	return found, err
}

// compare returns the position of a table, which may be nil, and the verdict on it.
func (t *target) compare(loaded *catalog.Table, d connectors.Delivered) (at position, v connectors.Verdict) {
	const causes = "was dropped or renamed, or the catalog is another"
	if loaded == nil {
		if d.HasRows() {
			v = reversible("%s %s", t.name, causes)
		}
		return position{To: d.Start}, v
	}
	at, marked := positionIn(loaded, positionProperty(d.UID))
	if !marked {
		at = position{To: d.Start}
	}
	switch {
	case d.HasRows() && d.Target != loaded.UUID && (d.Target != "" || !marked && d.To > d.Start):
		v = reversible("%s is not the table that the sink has written to: that one %s", t.name, causes)
	case !marked && d.To > d.Start && loaded.LastSequence > 0: // its snapshots may be ours
		v = reversible("%s has lost the property %s, which says what rows it has: the catalog was restored, or the property was changed", t.name, positionProperty(d.UID))
	case !d.Resent && at.To > d.To && (at.To != d.Open || !strings.HasSuffix(at.Delivery, d.Nonce)):
		v = connectors.Verdict{Broken: true, Reason: fmt.Sprintf("%s is ahead of the log, which was restored from a backup", t.name)}
	case at.To < d.Held, d.Inherits && len(positionProperties(loaded)) == 0:
		v = t.lostRows()
	}
	return at, v
}

func (t *target) lostRows() connectors.Verdict {
	return reversible("%s lacks rows that were delivered and are no longer in the outbox: the catalog was restored", t.name)
}

func reversible(format string, args ...any) connectors.Verdict {
	return connectors.Verdict{Broken: true, Reversible: true, Reason: fmt.Sprintf(format, args...)}
}

// before returns what a delivery shows of those before it.
func before(d connectors.Delivery) connectors.Delivered {
	return connectors.Delivered{UID: d.UID, Start: d.Start, Held: d.Start, To: d.From, Open: d.To, Nonce: d.Nonce, Target: d.Target, Resent: d.Resent,
		Inherits: d.Continues && d.Target != ""}
}

package migrate

import (
	"context"
	"encoding/json"
	"strings"
)

// raisePostgresPositions turns each position of version 1 into that of a changefeed's member (ADR 63). Release a2684968
// wrote that version for a source with a slot to itself, and later releases kept it for pipelines that began so.
//
// The position keeps the slot's name. The source refuses to read another slot, and prints the option that names this one.
// The positions are recognized by their content, since a source that the present file lacks can return.
func raisePostgresPositions(_ context.Context, p *Pipeline) error {
	for key, value := range p.Records {
		var r struct{ Position []byte }
		if !strings.HasPrefix(key, "split/") || json.Unmarshal(value, &r) != nil {
			continue
		}
		if raised := raisePostgresPosition(r.Position); raised != nil {
			if err := p.setField(key, "position", raised); err != nil {
				return err
			}
		}
	}
	return nil
}

// raisePostgresPosition returns nil for anything but a position of version 1.
func raisePostgresPosition(position []byte) []byte {
	var old struct {
		Version     int
		Origin      struct{ System, Slot string }
		LSN, Commit uint64
		Last        struct{ LSN uint64 }
		Padding     string
	}
	var kept map[string]json.RawMessage
	if json.Unmarshal(position, &old) != nil || old.Version != 1 || old.Origin.System == "" || old.Origin.Slot == "" || json.Unmarshal(position, &kept) != nil {
		return nil
	}
	fields := map[string]any{}
	for name, value := range kept {
		fields[name] = value
	}
	fields["version"] = 2
	if old.Commit != 0 { // the source has counted every change of that transaction, even if it reads only inserts
		fields["mixed"] = old.Commit
	}
	switch { // release a2684968 did not record the last transaction
	case old.Last.LSN != 0:
	case old.Commit != 0:
		fields["last"] = map[string]any{"lsn": old.Commit, "time": -1} // at an unknown time
	default:
		fields["last"] = map[string]any{"lsn": old.LSN}
	}
	delete(fields, "padding")
	if old.Padding != "trimmed" { // nor did it drop the trailing spaces of char(n)
		fields["spaces"] = "unchecked"
	}
	raised, _ := json.Marshal(fields) // it holds only numbers, strings and valid JSON
	return raised
}

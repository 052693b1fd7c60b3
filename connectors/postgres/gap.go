package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// gapError is connectors.ErrOutOfRange without its text, which would explain nothing here.
type gapError struct{ error }

func (gapError) Is(target error) bool { return target == connectors.ErrOutOfRange }

// columnError is the cause of a gap that affects only one column.
type columnError struct{ name, happened string }

func (e columnError) Error() string { return "the column " + e.name + " " + e.happened }

// continues returns an error unless the server has all changes of an origin's columns from an LSN on. The
// server itself would send what it has, or nothing.
func (f *facts) continues(o origin, from lsn, columns []string) error {
	switch {
	case f.slot == nil:
		return fmt.Errorf("the replication slot %s no longer exists", f.slotName)
	case f.slot.Lost:
		return errInvalidated(f.slotName)
	case f.slot.Confirmed > from:
		return fmt.Errorf("the replication slot %s is at %v, but the source has read only up to %v: it was recreated or read by someone else, or the log was restored from a backup", f.slotName, f.slot.Confirmed, from)
	case f.table == nil || f.table.OID != o.Table:
		return errors.New("the table is not the one that the source has been reading: that one was dropped or renamed, or the pipeline names another")
	case f.publication == nil || f.publication.Identity != o.Publication:
		return fmt.Errorf("the publication %s was dropped or replaced, or the table was removed from it", f.publicationName)
	}
	for _, name := range columns {
		switch was, now := o.Columns[name], f.table.Column(name); {
		case was == "":
		case now == nil:
			return columnError{name, "was dropped or renamed"}
		case was != columnIdentity(*now):
			return errRetyped(name)
		}
	}
	return nil
}

func errInvalidated(slot string) error {
	return fmt.Errorf("the server has invalidated the replication slot %s, as it does beyond max_slot_wal_keep_size", slot)
}

func errRetyped(column string) error {
	return columnError{column, "has changed its type or was recreated, and the server sends no rows for that"}
}

// identify returns the origin of what the session reads. It fails if the server's log is not the position's.
func (s *session) identify(ctx context.Context) (origin, error) {
	f := s.facts
	o := origin{Slot: s.names.slot, Table: f.table.OID, Key: f.table.Key, Columns: map[string]string{}}
	if f.publication == nil {
		return o, fmt.Errorf("the publication %s was dropped as soon as it was created", f.publicationName)
	}
	o.Publication = f.publication.Identity
	for _, name := range s.columns() {
		o.Columns[name] = columnIdentity(*f.table.Column(name))
	}
	system, err := s.command(ctx, "IDENTIFY_SYSTEM")
	if err != nil {
		return o, err
	}
	o.System, o.Timeline = system[0], pg.Int(system[1])
	was, end := s.pos.Origin, parseLSN(system[2])
	switch {
	case !s.pos.started():
		return o, nil
	case was.System != o.System:
		return o, s.gap(ctx, errors.New("the server is another cluster than the one that the source has been reading"))
	case len(s.pos.Ranges) > 0 && !slices.Equal(was.Key, o.Key):
		return o, s.gap(ctx, errors.New("the table's primary key has changed during its snapshot"))
	case was.Timeline > o.Timeline:
		end = 0
	case was.Timeline < o.Timeline:
		history, err := s.command(ctx, fmt.Sprint("TIMELINE_HISTORY ", o.Timeline))
		if err != nil {
			return o, err
		}
		end = timelineEnd(history[1], was.Timeline)
	}
	if read := s.pos.reach(); read > end {
		return o, s.gap(ctx, fmt.Errorf("the source has read timeline %d up to %v, but the server has it only up to %v: "+
			"it has lost commits in a failover or a restore", was.Timeline, read, end))
	}
	return o, nil
}

// timelineEnd returns where a history file leaves a timeline, or 0 if that is none of its ancestors.
func timelineEnd(history string, timeline int64) lsn {
	for line := range strings.Lines(history) {
		if words := strings.Fields(line); len(words) >= 2 && pg.Int(words[0]) == timeline {
			return parseLSN(words[1])
		}
	}
	return 0
}

package committed

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/plan"
)

// Format is the version of all that a pipeline stores in its splits topic. This package reads and writes only that
// format. Package migrate raises the records of an older format, before anything here decodes them.
const Format = 1

// FormatKey is the key of a record that only has to exist. Programs that do not check Record.Format stop at an unknown
// key and print it, so they never misread the pipeline.
const FormatKey = "format, needs a newer release of Millrace"

// ErrOldFormat means that the pipeline must be migrated before a take-over can continue it; see Log.WriteMigration.
var ErrOldFormat = errors.New("the pipeline's records have an older format")

// CheckFormat fails if this program is too old for a Record.Format.
func CheckFormat(pipeline string, format int) error {
	if format <= Format {
		return nil
	}
	return fmt.Errorf("pipeline %s has stored its state in format %d, and this program reads only formats up to %d; "+
		"a pipeline cannot be downgraded, so use the release of Millrace that ran it last, or a later one", pipeline, format, Format)
}

// Records holds the last value of each key of the splits topic.
type Records map[string][]byte

// Decode returns the content of records of the present format.
func (all Records) Decode() (*Recorded, error) {
	recorded := NewRecorded()
	for key, value := range all {
		if key == DeltaKey {
			continue // it needs the full record
		}
		if err := recorded.Apply(0, []byte(key), value); err != nil {
			return nil, err
		}
	}
	return recorded, recorded.Apply(0, []byte(DeltaKey), all[DeltaKey])
}

// Migration is the result of raising a pipeline to the present format.
type Migration struct {
	Records   Records           // all records, as they are afterwards
	Changelog []ChangelogRecord // what the changelog gains
	Warnings  []string          // for the user
	Refusals  []Refusal
}

// Refusal is a change of an operator's results that the user must accept with --rebuild-state before the migration.
type Refusal struct{ Operator, Text string }

// ChangelogRecord is a record of the changelog. A nil Value is a tombstone.
type ChangelogRecord struct {
	Partition  int32
	Key, Value []byte
}

// Raiser raises the records of an older format in memory. It leaves stored unchanged, and l is a preview.
type Raiser func(ctx context.Context, l *Log, p *plan.Plan, stored Records) (*Migration, error)

// isOld reports whether the records have an older format. It fails if they have a newer one.
func (l *Log) isOld(stored Records) (bool, error) {
	var header struct{ Format int }
	if stored[EpochKey] == nil {
		return false, nil
	}
	if err := json.Unmarshal(stored[EpochKey], &header); err != nil {
		return false, fmt.Errorf("record %q of the splits topic: %w", EpochKey, err)
	}
	return header.Format < Format, CheckFormat(l.plan.Graph.Name, header.Format)
}

// decode returns the content of the splits topic. A preview raises an older format in memory. Any other Log fails with
// ErrOldFormat, since its caller would go on to write records of the present format beside the old ones.
func (l *Log) decode(ctx context.Context, stored Records) (*Recorded, error) {
	switch old, err := l.isOld(stored); {
	case err != nil:
		return nil, err
	case !old:
		return stored.Decode()
	case !l.readOnly || l.Raise == nil:
		return nil, ErrOldFormat
	}
	m, err := l.Raise(ctx, l, l.plan, stored)
	if err != nil {
		return nil, err
	}
	recorded, err := m.Records.Decode()
	if err == nil {
		recorded.Migration = Migration{Changelog: m.Changelog, Warnings: m.Warnings, Refusals: m.Refusals}
	}
	return recorded, err
}

// WriteMigration writes what raises the pipeline to the present format, and returns the warnings for the user. The epoch
// keeps its number, since no row is read or written. w must have just fenced shard 0, and the caller must commit it.
//
// The order of the records matters only without transactions: the pipeline has the new format once its epoch has.
func (l *Log) WriteMigration(ctx context.Context, w Flusher) (warnings []string, err error) {
	offsets, err := l.client.FetchOffsets(ctx, l.plan.Graph.Name, true)
	if err != nil {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	stored, err := l.readRecords(ctx, offsets)
	if err != nil {
		return nil, err
	}
	if old, err := l.isOld(stored); !old || err != nil {
		return nil, err
	}
	m, err := l.Raise(ctx, l.Preview(), l.plan, stored)
	if err != nil {
		return nil, err
	}
	now := time.Now().UnixMilli()
	for _, r := range m.Changelog {
		if err := w.Append(l.plan.ChangelogTopic(), r.Partition, now, r.Key, r.Value); err != nil {
			return nil, err
		}
	}
	if err := w.Flush(ctx); err != nil {
		return nil, err
	}
	rank := map[string]int{FormatKey: -1, EpochKey: 1, DeltaKey: 2}
	for _, key := range slices.SortedFunc(maps.Keys(merged(stored, m.Records)), func(a, b string) int { return cmp.Or(rank[a]-rank[b], cmp.Compare(a, b)) }) {
		was, had := stored[key]
		if value, has := m.Records[key]; has != had || !slices.Equal(was, value) {
			if err := w.Append(l.plan.SplitsTopic(), 0, now, []byte(key), value); err != nil {
				return nil, err
			}
		}
	}
	return m.Warnings, nil
}

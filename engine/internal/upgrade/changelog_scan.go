package upgrade

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/statestore"
)

// storedState summarizes one operator's records in the changelog.
type storedState struct {
	keys   map[uint64]struct{} // the hashes of the live keys
	layout *statelayout.Stored
	// overflowed is set once MaxEntries keys were live. Later tombstones may delete all counted keys and leave other
	// keys, so the state then never counts as empty.
	overflowed bool
}

// entries returns the number of live keys, capped at MaxEntries. It accepts a nil receiver.
func (s *storedState) entries() int {
	if s == nil {
		return 0
	}
	if s.overflowed {
		return MaxEntries
	}
	return len(s.keys)
}

// scanChangelog reads the whole changelog and counts the live entries by stable name. It also audits buffered rows.
func (p *planner) scanChangelog(ctx context.Context) error {
	p.stored, p.Stored = map[string]*storedState{}, map[string]bool{}
	n, err := p.topics.Partitions(ctx, p.plan.ChangelogTopic())
	if errors.Is(err, client.ErrUnknownTopic) {
		return nil
	}
	if err != nil {
		return err
	}
	seed := maphash.MakeSeed()
	audits := p.newHeldAudits()
	layouts := map[string][]byte{} // only the last is decoded: a record that it has replaced can have an older format
	read := func(partition int32, key, value []byte) error {
		operator, own, err := statestore.Owner(key)
		if err != nil {
			return err
		}
		audits.read(operator, partition, key, value)
		s := p.stored[operator]
		if s == nil {
			s = &storedState{keys: map[uint64]struct{}{}}
			p.stored[operator], p.Stored[operator] = s, true
		}
		h := maphash.Bytes(seed, key) + uint64(partition)
		switch {
		case !own:
			layouts[operator] = bytes.Clone(value)
		case s.overflowed:
		case value == nil:
			delete(s.keys, h)
		default:
			s.keys[h] = struct{}{}
			if len(s.keys) >= MaxEntries {
				s.keys, s.overflowed = nil, true
			}
		}
		return nil
	}
	if err := p.topics.ReadTopic(ctx, p.plan.ChangelogTopic(), make([]int64, n), read); err != nil {
		return err
	}
	for _, r := range p.Recorded.Migration.Changelog {
		if err := read(r.Partition, r.Key, r.Value); err != nil {
			return err
		}
	}
	for operator, value := range layouts {
		if value == nil {
			continue
		}
		if p.stored[operator].layout, err = readLayout(value); err != nil {
			return err
		}
	}
	return p.finishAudits(ctx, audits, n)
}

// readLayout decodes the value of a layout record in the changelog.
func readLayout(value []byte) (*statelayout.Stored, error) {
	record, err := statestore.ReadLayout(value)
	if err != nil {
		return nil, err
	}
	layout, err := statelayout.Decode(record.Text)
	return &statelayout.Stored{Version: record.Version, Layout: layout}, err
}

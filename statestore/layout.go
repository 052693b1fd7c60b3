package statestore

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/zeebo/xxh3"
)

// LayoutError says that an operator's stored state has another format than the
// operator reads.
type LayoutError struct {
	Operator      string
	StoredVersion int
	StoredLayout  string
	Version       int
	Layout        string
}

func (e *LayoutError) Error() string {
	return fmt.Sprintf("operator %s: its state was written as version %d of %q and cannot be read as version %d of %q, which the pipeline now needs",
		e.Operator, e.StoredVersion, e.StoredLayout, e.Version, e.Layout)
}

// StateLayout is the record of the format that an operator's state was written in.
type StateLayout struct {
	Version int
	Text    string
}

// ReadLayout reads it from a changelog record that is not the operator's own, see Owner.
func ReadLayout(value []byte) (StateLayout, error) {
	if len(value) > 1 && value[0] == valueVersion {
		n, size := binary.Uvarint(value[1:])
		if size > 0 && n > 0 && n-1 == uint64(len(value)-1-size) {
			return parseLayout(string(value[1+size:])), nil
		}
	}
	return StateLayout{}, fmt.Errorf("%w: layout %x", errRecord, value[:min(len(value), 16)])
}

func parseLayout(stored string) StateLayout {
	n, size := binary.Uvarint([]byte(stored))
	return StateLayout{int(n), strings.Clone(stored[max(size, 0):])}
}

// Check says whether an operator can go on with state of this layout that reads the versions
// from oldest on and writes version. If not, it is a *LayoutError.
func (s StateLayout) Check(operator string, oldest, version int, layout string) error {
	if s.Text == layout && s.Version >= oldest && s.Version <= version {
		return nil
	}
	return &LayoutError{Operator: operator, StoredVersion: s.Version, StoredLayout: s.Text, Version: version, Layout: layout}
}

// CheckLayout compares the operator's state format with what the stored state was
// written with, and records it, as part of the open epoch, in partitions that have no
// record yet or whose task has no state. A difference is a *LayoutError; so is state of
// another version without Migrate.
func (v *View) CheckLayout(version int, layout string) error {
	return v.CheckLayoutSince(version, version, layout)
}

// CheckLayoutSince is CheckLayout for an operator that also reads the versions from oldest
// on. Their record is replaced, so that an older program refuses what is written from now on.
func (v *View) CheckLayoutSince(oldest, version int, layout string) error {
	ts, err := v.tables(spaceLayout, kvLayout)
	if err != nil {
		return err
	}
	want := string(binary.AppendUvarint(nil, uint64(version))) + layout
	t := ts.At(0)
	for _, p := range v.task.partitions {
		stored := ""
		if slot, ok := t.lookup(p, nil); ok {
			stored = string(t.Blob(slot, 0))
		}
		if stored == want {
			continue
		}
		if stored != "" && v.hasEntries() {
			if err := parseLayout(stored).Check(v.operator, oldest, version, layout); err != nil {
				return err
			}
		}
		slot, err := t.upsertKey(p, nil, xxh3.Hash(nil))
		if err != nil {
			return err
		}
		if err := t.SetBlob(slot, 0, []byte(want)); err != nil {
			return err
		}
	}
	return nil
}

// hasEntries says whether there is any state beside the record of its layout.
func (v *View) hasEntries() bool {
	for space, ts := range v.spaces {
		if _, found := ts.First(); found && space != spaceLayout {
			return true
		}
	}
	return false
}

package statestore

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
)

// LayoutError reports stored state in a format that its operator cannot read.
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
	Text    string // an encoded layout, which this package only compares
}

// ReadLayout decodes the value of a layout record in the changelog; see Owner.
func ReadLayout(value []byte) (StateLayout, error) {
	if len(value) > 1 && value[0] == valueVersion {
		n, size := binary.Uvarint(value[1:])
		if size > 0 && n > 0 && n-1 == uint64(len(value)-1-size) {
			return parseLayout(string(value[1+size:])), nil
		}
	}
	return StateLayout{}, fmt.Errorf("%w: layout %x", errRecord, value[:min(len(value), 16)])
}

// Value is the inverse of ReadLayout.
func (s StateLayout) Value() []byte {
	stored := s.stored()
	return append(binary.AppendUvarint([]byte{valueVersion}, uint64(len(stored))+1), stored...)
}

func (s StateLayout) stored() string {
	return string(binary.AppendUvarint(nil, uint64(s.Version))) + s.Text
}

func parseLayout(stored string) StateLayout {
	n, size := binary.Uvarint([]byte(stored))
	return StateLayout{int(n), strings.Clone(stored[max(size, 0):])}
}

// Check returns a *LayoutError unless s has the given layout and a version in [oldest,
// version].
func (s StateLayout) Check(operator string, oldest, version int, layout string) error {
	if s.Text == layout && s.Version >= oldest && s.Version <= version {
		return nil
	}
	return &LayoutError{Operator: operator, StoredVersion: s.Version, StoredLayout: s.Text, Version: version, Layout: layout}
}

// CheckLayout compares the operator's state format with what the stored state was
// written with, and records it, as part of the open epoch, in partitions that have no
// record yet or whose task has no state. A difference in layout or version is a
// *LayoutError; CheckLayoutSince also accepts older versions.
func (v *View) CheckLayout(version int, layout string) error {
	return v.CheckLayoutSince(version, version, layout)
}

// CheckLayoutSince is like CheckLayout but also accepts versions back to oldest. It
// updates the layout record, so that an older program rejects the state from now on.
func (v *View) CheckLayoutSince(oldest, version int, layout string) error {
	return v.UpgradeLayout(oldest, version, layout, nil)
}

// UpgradeLayout is like CheckLayoutSince, but also accepts another layout if reads is not nil and
// returns true for it.
func (v *View) UpgradeLayout(oldest, version int, layout string, reads func(stored string) bool) error {
	ts, err := v.tables(spaceLayout, kvLayout, resident)
	if err != nil {
		return err
	}
	want := StateLayout{version, layout}.stored()
	t := ts.At(0)
	for _, p := range v.task.partitions {
		stored := ""
		if slot, ok := t.lookup(p, nil); ok {
			stored = string(t.Blob(slot, 0))
		}
		if stored == want {
			continue
		}
		if stored != "" && v.HasEntries() {
			old, accepted := parseLayout(stored), layout
			if old.Text != layout && reads != nil && reads(old.Text) {
				accepted = old.Text
			}
			if err := old.Check(v.operator, oldest, version, accepted); err != nil {
				return cmp.Or(v.task.failed, err)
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

// HasEntries reports whether the view has any state besides its layout record.
func (v *View) HasEntries() bool {
	return slices.ContainsFunc(v.families(), func(ts *Tables) bool { return ts.space != spaceLayout && ts.hasKeys() })
}

func (ts *Tables) hasKeys() bool {
	return slices.ContainsFunc(ts.names, func(ns int64) bool { return !ts.by[ns].isEmpty() })
}

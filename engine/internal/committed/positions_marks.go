package committed

import (
	"bytes"
	"maps"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
)

// Marks holds the connectors.Marks of one split: keyed entries that a source commits with the split's position. It can
// also hold changes to the marks, where nil is a delete. Each mark has its own record, so an epoch writes only the marks
// that have changed.
type Marks = map[string][]byte

// splitMarks holds the marks of each split.
type splitMarks map[SplitKey]Marks

const markKind = "mark"

func (m splitMarks) set(split SplitKey, key string, value []byte) {
	if value == nil {
		delete(m[split], key)
		return
	}
	if m[split] == nil {
		m[split] = Marks{}
	}
	m[split][key] = value
}

func (m splitMarks) count() (n int) {
	for _, marks := range m {
		n += len(marks)
	}
	return n
}

// MarksOf returns a copy of a split's committed marks. The values must not be modified.
func (ps *Positions) MarksOf(source *dsl.Node, split string) Marks {
	return merged(ps.marks[SplitKey{source.Name, split}], nil)
}

// MarksOf is Positions.MarksOf, by the stable name of the source.
func (l *Recorded) MarksOf(split SplitKey) Marks { return maps.Clone(l.marks[split]) }

// AddMarks records the marks that a split has changed. It retains the map changed.
func (o *Outcome) AddMarks(source *dsl.Node, split string, changed Marks) error {
	if len(changed) == 0 {
		return nil
	}
	c, of := o.last, SplitKey{source.Name, split}
	o.positions.marks[of] = changed
	prefix := markKind + "/" + c.Names.Of(source) + "/" + escape(split) + "/"
	for key, value := range changed {
		if err := o.w.Append(c.plan.SplitsTopic(), 0, time.Now().UnixMilli(), []byte(prefix+key), value); err != nil {
			return err
		}
	}
	return nil
}

// markCount returns the number of marks after the commit.
func (o *Outcome) markCount() int {
	n := o.last.Positions.marks.count()
	for split, changed := range o.positions.marks {
		for key, value := range changed {
			if _, had := o.last.Positions.marks[split][key]; had && value == nil {
				n--
			} else if !had && value != nil {
				n++
			}
		}
	}
	return n
}

func (ps *Positions) loadMarks(log *Recorded) {
	ps.marks = splitMarks{}
	sources := ps.names.Owners(dsl.Source)
	for k, marks := range log.marks {
		if node, ok := sources[k.Source]; ok {
			ps.marks[SplitKey{node, k.Split}] = maps.Clone(marks)
		}
	}
}

func (l *Recorded) applyMark(rest string, value []byte) error {
	if key, isSide := strings.CutPrefix(markKind+"/"+rest, sidePrefix); isSide {
		l.side[key] = bytes.Clone(value)
		return nil
	}
	source, rest, _ := strings.Cut(rest, "/")
	id, key, _ := strings.Cut(rest, "/")
	split, err := unescape(id)
	l.marks.set(SplitKey{source, split}, key, bytes.Clone(value))
	return err
}

package aggfunc

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// An Excerpt is what an expression needs of the list of collect or collect_distinct. The call then gives a list of at
// most one value, from which the expression computes the same result, at a cost that does not depend on the group's size.
//
// An excerpt is one of the following words, and then its arguments. State layouts list these words.
type Excerpt string

// The kinds of excerpts.
const (
	FirstExcerpt      Excerpt = "first"      // the first object by some members, each as NAME:asc, NAME:desc or NAME:null
	ModeExcerpt       Excerpt = "mode"       // the most frequent value; of several the first in the order asc or desc
	PercentileExcerpt Excerpt = "percentile" // the value at a fraction of the order asc or desc, as in "percentile asc 0.5"
	SumExcerpt        Excerpt = "sum"        // of the distinct values
	MeanExcerpt       Excerpt = "mean"       // of the distinct values
)

// With returns the excerpt with further arguments.
func (e Excerpt) With(args ...string) Excerpt {
	return Excerpt(strings.Join(append([]string{string(e)}, args...), " "))
}

// Words returns the kind of the excerpt, and then its arguments.
func (e Excerpt) Words() []string { return strings.Fields(string(e)) }

// Merges reports whether groups with the excerpt can merge. The others need a Finalizer.
func (e Excerpt) Merges() bool { return strings.HasPrefix(string(e), string(FirstExcerpt)) }

// IsList reports whether the function is collect or collect_distinct.
func (f *Function) IsList() bool { return f == Collect || f == collectDistinctFunction }

// PlanExcerpt returns the plan that replaces whole, which is that of f for a stream or a table. It returns nil if the
// excerpt does not suit the call. The new plan's state begins like that of whole, and can be a copy of it.
func PlanExcerpt(f *Function, whole *Plan, e Excerpt, ofTable bool) *Plan {
	kind, rest, _ := strings.Cut(string(e), " ")
	args, columns := strings.Fields(rest), whole.Result.Elem.Columns
	desc, plain := slices.Contains(args, "desc"), len(columns) == 1 && columns[0].Name == "" && !columns[0].Type.Nested()
	plan := &Plan{Result: whole.Result, Words: excerptWords, Blobs: 1, Elements: true, SuitsStreams: true, MayFail: true}
	var pick func(*excerpted) picker
	switch kind := Excerpt(kind); {
	case (f == collectDistinctFunction) != (kind == SumExcerpt || kind == MeanExcerpt):
	case kind == FirstExcerpt:
		order, ok := newMemberOrder(columns, args)
		if ok && !ofTable {
			return planFirstCollected(whole, order)
		} else if ok {
			pick = func(k *excerpted) picker { return newRankedPicker(k, order.rank, false) }
		}
	case !plain:
	case kind == ModeExcerpt && ofTable:
		pick = func(k *excerpted) picker { return newRankedPicker(k, modeRank(desc), true) }
	case kind == ModeExcerpt:
		pick = func(k *excerpted) picker { return &modePicker{k, desc} }
	case kind == PercentileExcerpt && len(args) == 2:
		if fraction, err := strconv.ParseFloat(args[1], 64); err == nil && fraction >= 0 && fraction <= 1 {
			pick = func(k *excerpted) picker {
				return &percentilePicker{excerpted: k, of: percentile{percent: fraction, discrete: true}, desc: desc}
			}
		}
	case kind == SumExcerpt || kind == MeanExcerpt:
		pick = planSumPicker(plan, columns[0].Type, kind == MeanExcerpt)
	}
	if pick == nil {
		return nil
	}
	plan.New = func(p Location) Accumulator {
		k := &excerpted{Multiset: NewMultiset(p), whole: whole.New(p), ofTable: ofTable}
		k.list = listForm{boxed: !plain, result: whole.Result}.at(p)
		if f == Collect {
			k.header = entryHeader
		}
		k.picker = pick(k)
		return k
	}
	return plan
}

// The words of an excerpted. The first is that of its valueList.
const (
	excerptAdopted = 1 + iota // 0 while the list is whole
	excerptRows               // for the picker
	excerptBelow              // for the picker
	excerptWords
)

// excerpted computes an excerpt from a multiset of the group's values.
//
// A group whose state was copied from the whole list keeps that list until its next value, and is then adopted. So a
// result that was emitted before the copy is retracted exactly as it was.
type excerpted struct {
	Multiset
	picker  picker
	list    valueList
	whole   Accumulator // emits the groups that are not adopted
	header  int         // the bytes before each value in the whole list of a stream
	ofTable bool
	groups  []statestore.Changed
	repeats []uint64 // by index in Input.Rows: how many later rows are counted with it
}

// A picker derives an excerpt from the changes of a multiset.
type picker interface {
	// change notes that the number of rows with a value has changed. Over a stream it only rises.
	change(g *Groups, group statestore.Slot, value []byte, was, is int64) error
	// settle completes the excerpts of the groups that have changed in an epoch.
	settle(g *Groups, groups []statestore.Slot) error
}

func (k *excerpted) words(t *statestore.Table, s statestore.Slot) []uint64 {
	return t.Words()[s+k.location.Word:]
}

// isWhole reports whether a group still has the whole list.
func (k *excerpted) isWhole(t *statestore.Table, s statestore.Slot) bool {
	return HasWholeList(k.words(t, s))
}

// HasWholeList reports whether the words of an excerpt that does not merge are still those of the whole list. That list
// is the first word and the first blob.
func HasWholeList(words []uint64) bool { return words[excerptAdopted] == 0 && words[0] != 0 }

// IsExcerptValue reports whether an element of an excerpt, without its group's key, is a value with its number of rows.
// All excerpts of a list that do not merge have the same such elements.
func IsExcerptValue(element []byte) bool { return element[0] != rankedTag }

// Repicker is the accumulator of an excerpt that can start from the values of another excerpt.
type Repicker interface {
	// Repick updates the results for the elements that were added since the last commit. Their groups must be upserted.
	Repick(g *Groups) error
}

// Repick implements Repicker. The copied values of a stream also come with their counts, like the changes of a table.
func (k *excerpted) Repick(g *Groups) error { return k.finalizeTable(g) }

// picked returns the value in a group's list, which is empty if there is none.
func (k *excerpted) picked(t *statestore.Table, s statestore.Slot) []byte {
	return t.Blob(s, k.list.blob)
}

// pick makes value, or nil for none, the list of a group.
func (k *excerpted) pick(t *statestore.Table, s statestore.Slot, value []byte) error {
	k.words(t, s)[excerptAdopted] = 1
	if slices.Equal(value, k.picked(t, s)) && k.words(t, s)[0] == uint64(len(value)) {
		return nil
	}
	return k.list.set(t, s, value)
}

func (k *excerpted) Add(p *Input, arg arrow.Array) error {
	k.repeats = append(k.repeats[:0], make([]uint64, len(p.Rows))...)
	for j := 0; j < len(p.Slots) && !k.ofTable; j++ {
		if k.words(p.Table, p.Slots[j])[excerptAdopted] == 0 {
			if err := k.adoptList(p, j); err != nil {
				return err
			}
		}
	}
	k.list.values.of(p, arg)
	k.Reset()
	_, isMode := k.picker.(*modePicker) // only there do values repeat enough to pay for the search
	for j, row := range p.Rows {
		if arg.IsNull(int(row)) || !k.ofTable && k.isWhole(p.Table, p.Slots[j]) {
			continue
		}
		if isMode {
			if first := k.list.values.earlier(p, arg, j); first >= 0 {
				k.repeats[first]++
				continue
			}
		}
		k.Stage(p, j, k.list.values.value(row))
	}
	if k.ofTable {
		return k.Apply(p)
	}
	return k.countStaged(p)
}

// adoptList moves the whole list of a stream's j-th group to the multiset. A list that has overflowed stays as it is.
func (k *excerpted) adoptList(p *Input, j int) error {
	blob, size := k.picked(p.Table, p.Slots[j]), k.words(p.Table, p.Slots[j])[0]
	if size > uint64(len(blob)) {
		return nil
	}
	k.Reset()
	for _, entry := range k.list.split(blob[:size], k.header) {
		k.Stage(p, j, entry[k.header:])
	}
	if err := k.pick(p.Table, p.Slots[j], nil); err != nil || size == 0 {
		return err
	}
	return k.countStaged(p)
}

// countStaged adds the staged values of a stream.
func (k *excerpted) countStaged(p *Input) error {
	slots, err := k.find(&p.Groups)
	_, isSum := k.picker.(*sumPicker)
	for i := 0; i < len(slots) && err == nil; i++ {
		j, rows := k.from[i], &p.Elements[k.location.Element].Words()[slots[i]]
		was := *rows
		*rows += 1 + k.repeats[j]
		if isSum && was > 0 {
			continue
		}
		value := k.keys.Key(int32(i))[len(p.Keys.Key(p.Rows[j])):]
		err = k.picker.change(&p.Groups, p.Slots[j], value, int64(was), int64(*rows))
	}
	return err
}

// Settler is a Finalizer that can complete the results of a stream at any time.
type Settler interface {
	// Settle completes the results of the groups in p, after Add. No group may repeat.
	Settle(p *Input) error
}

// Settle implements Settler.
func (k *excerpted) Settle(p *Input) error {
	k.Touched = slices.DeleteFunc(append(k.Touched[:0], p.Slots...), func(s statestore.Slot) bool { return k.isWhole(p.Table, s) })
	return k.picker.settle(&p.Groups, k.Touched)
}

func (k *excerpted) Finalize(g *Groups) error {
	if k.ofTable {
		return k.finalizeTable(g)
	}
	_, k.groups = g.Table.Changed(k.groups[:0])
	k.Touched = k.Touched[:0]
	for _, c := range k.groups {
		if c.IsLive && !k.isWhole(g.Table, c.Is) {
			k.Touched = append(k.Touched, c.Is)
		}
	}
	return k.picker.settle(g, k.Touched)
}

func (k *excerpted) finalizeTable(g *Groups) error {
	err := k.Changes(g, func(group statestore.Slot, value []byte, was, is uint64) error {
		if was == is || k.isWhole(g.Table, group) {
			return nil
		}
		k.words(g.Table, group)[excerptAdopted] = 1
		return k.picker.change(g, group, value, int64(was), int64(is))
	})
	for i := 0; i < len(k.Touched) && err == nil; i++ {
		if k.isWhole(g.Table, k.Touched[i]) {
			err = k.adoptElements(g, k.Touched[i])
		}
	}
	if err != nil {
		return err
	}
	return k.picker.settle(g, k.Touched)
}

// adoptElements drops the whole list of a table's group, whose values are in the multiset already.
func (k *excerpted) adoptElements(g *Groups, group statestore.Slot) error {
	failed := k.pick(g.Table, group, nil)
	err := k.Each(g, group, 0, func(value []byte, rows uint64) bool {
		if failed == nil {
			failed = k.picker.change(g, group, value, 0, int64(rows))
		}
		return failed == nil
	})
	return cmp.Or(err, failed)
}

func (k *excerpted) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	sums, isSum := k.picker.(*sumPicker)
	var j int
	failOne := func(_ int, cause error) { fail(j, cause) }
	for j = range slots {
		one := slots[j : j+1]
		switch {
		case isSum:
			sums.emit(t, one, out, failOne)
		case k.isWhole(t, slots[j]):
			k.whole.Emit(t, one, out, failOne)
		default:
			k.list.emit(t, one, out, failOne, func(value []byte) [][]byte { return k.list.split(value, 0) })
		}
	}
}

package aggregate

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// A late call is a call that an edit added when some of the input could no longer be replayed; see operator.LateRule.
// It has nothing to do with late rows. Each group has one more word for such a call, the mask. The mask is not zero
// while the call lacks rows of that group, and the result is then null. Masks merge with their groups. The call
// continues to accumulate while it is masked, so the rule operator.Accepted only has to ignore the mask.
//
// An entry that combines several calls never ignores the mask: a week's sum divided by a year's count is meaningless.
// If another entry shows the same call alone, the operator has that call twice, once under each rule.
//
// Rows that are buffered in state may be older than the call, and lack the columns that it reads. So a buffered row has
// a flag column for each late call, which is null in the older rows. Such a row sets the mask when it joins its group.

// applyLateRule gives the last call its ID and, if the call is late, its rule and flag. The call must be in
// c.descriptions already. It reports whether the call is late.
func (c *computation) applyLateRule(maskable bool) bool {
	last := len(c.calls) - 1
	k := &c.calls[last]
	k.id, k.definition = identify(c.descriptions[last], k.plan)
	if k.late = c.late[k.id]; k.late == "" && !k.isProbe() {
		return false
	}
	if c.entryCombinesCalls || k.isProbe() {
		k.late = operator.Masked
	}
	k.masked = maskable
	c.descriptions[last].Late = string(k.late)
	name := "= has " + k.id
	if k.flag = slices.Index(c.flags, name); k.flag < 0 {
		k.flag, c.flags = len(c.flags), append(c.flags, name)
	}
	return true
}

// readByOthers reports whether a call for which selected is false reads the result of a program.
func (c *computation) readByOthers(program int, selected func(*call) bool) bool {
	for i := range c.calls {
		if k := &c.calls[i]; !selected(k) && k.reads(program) {
			return true
		}
	}
	return false
}

// reads reports whether a program computes one of the call's own arguments.
func (k *call) reads(program int) bool {
	return k.arg == program || k.by == program || k.distinctArg == "" && slices.Contains(k.args, program)
}

func (k *call) isLate() bool { return k.late != "" }

// nullWhenMasked reports whether the call is null for a group whose mask is set.
func (k *call) nullWhenMasked() bool { return k.masked && k.late == operator.Masked }

// lateColumns returns the columns of the input that only late calls need.
func (c *computation) lateColumns(key []string) []string {
	var others []*expr.Program
	for i, p := range c.programs {
		if c.readByOthers(i, (*call).isLate) {
			others = append(others, p)
		}
	}
	needed := verb.ColumnsOf(c.input, others, key...)
	return slices.DeleteFunc(verb.ColumnsOf(c.input, c.programs), func(name string) bool { return slices.Contains(needed, name) })
}

// maskLacking sets a late call's mask in the group of each row of p that is older than the call. flags has an array for
// each name in c.flags.
func (c *computation) maskLacking(p *aggfunc.Input, flags []arrow.Array) {
	for i := range c.calls {
		k := &c.calls[i]
		if !k.masked || flags[k.flag].NullN() == 0 {
			continue
		}
		for j, row := range p.Rows {
			if flags[k.flag].IsNull(int(row)) {
				p.Table.Words()[p.Slots[j]+k.mask] = 1
			}
		}
	}
}

func (c *computation) mergeMasks(m *aggfunc.Merge) {
	into, from := m.Into.Table.Words(), m.From.Table.Words()
	for _, mask := range c.masks {
		for i, s := range m.Src {
			into[m.Dst[i]+mask] |= from[s+mask]
		}
	}
}

// masking returns a copy of accs for emitting results, in which masked calls are wrapped to emit null.
func (c *computation) masking(accs []aggfunc.Accumulator) []aggfunc.Accumulator {
	emitters := slices.Clone(accs)
	for i, k := range c.calls {
		if k.nullWhenMasked() {
			emitters[i] = masked{accs[i], k.mask}
		}
	}
	return emitters
}

// masked emits null for a group whose mask is set.
type masked struct {
	aggfunc.Accumulator
	mask uint32
}

func (m masked) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	from, w := 0, t.Words()
	shifted := func(j int, cause error) { fail(from+j, cause) }
	for j, s := range slots {
		if w[s+m.mask] == 0 {
			continue
		}
		if from < j {
			m.Accumulator.Emit(t, slots[from:j], out, shifted)
		}
		out.AppendNull()
		from = j + 1
	}
	if from < len(slots) {
		m.Accumulator.Emit(t, slots[from:], out, shifted)
	}
}

// applyOlder is like Apply for buffered rows, some of which are older than a call. A program must not run on a row that
// lacks its columns, so rows with the same flags are applied together.
func (t *totals) applyOlder(b *columnar.Batch, flags []arrow.Array, out operators.Output) error {
	c := t.compute
	for rest := slices.Collect(b.Selected()); len(rest) > 0; {
		first := int(rest[0])
		var alike []int32
		rest = slices.DeleteFunc(rest, func(row int32) bool {
			same := !slices.ContainsFunc(flags, func(f arrow.Array) bool { return f.IsNull(int(row)) != f.IsNull(first) })
			if same {
				alike = append(alike, row)
			}
			return same
		})
		var programs []*expr.Program
		args := make([]arrow.Array, len(c.programs))
		for i, p := range c.programs {
			if c.readByOthers(i, func(k *call) bool { return k.isLate() && flags[k.flag].IsNull(first) }) {
				programs = append(programs, p)
			} else {
				args[i] = columnar.NullArray(p.Type(), b.Rows)
			}
		}
		some := b.Select(alike)
		computed, sel, err := verb.NewEvaluator(programs).Run(some, out)
		if err != nil {
			return err
		}
		for i := range args {
			if args[i] == nil {
				args[i], computed = computed[0], computed[1:]
			}
		}
		if err := t.applyValues(some, append(args, flags...), sel, out); err != nil {
			return err
		}
	}
	return nil
}

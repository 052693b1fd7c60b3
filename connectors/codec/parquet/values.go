package parquet

import "github.com/millrace/millrace/operators/columnar"

// values holds those of a page or a dictionary, in the declared type.
type values struct {
	leaf       *leafType
	conversion *conversion

	typed   *columnar.Buffer // count values, and a null while the page has any
	count   int
	longest int    // in bytes
	faulty  bool   // some value, or the null, does not fit the type
	failed  []bool // by value; empty if none did

	stored, converted, trial *columnar.Buffer
	share                    int // see workspace.hold
}

func newValues(leaf *node, c *conversion) values {
	v := values{leaf: &leaf.typ, conversion: c, stored: columnar.NewBuffer(leaf.typ.stored(), 0),
		converted: columnar.NewBuffer(c.to, 0), trial: columnar.NewBuffer(c.to, 0)}
	v.typed = v.converted
	return v
}

// decode replaces the values with the n of a page.
func (v *values) decode(w *workspace, p page, n int) error {
	if err := w.hold(&v.share, len(p.values)+n*slotBytes); err != nil {
		return err
	}
	if err := w.values(v.stored, v.leaf, p.encoding, p.values, n); err != nil {
		return err
	}
	v.count, v.failed, v.typed = n, v.failed[:0], v.stored
	if !v.conversion.unchanged(v.stored) {
		v.convert()
	}
	v.longest = 0
	for i, end := range v.typed.Off[1:] {
		v.longest = max(v.longest, int(end-v.typed.Off[i]))
	}
	return w.hold(&v.share, len(v.stored.Data)+len(v.converted.Data)+n*slotBytes)
}

// convert puts a zero in place of each value that does not fit. Their errors could fill the memory, so
// fault repeats them.
func (v *values) convert() {
	v.typed = v.converted
	v.typed.Reset(v.typed.Type)
	for i := range v.count {
		if v.conversion.one(v.typed, v.stored, i) == nil {
			continue
		}
		if len(v.failed) == 0 {
			v.failed = append(v.failed, make([]bool, v.count)...)
		}
		v.failed[i] = true
		v.typed.AppendZero()
	}
}

// setNull provides the null, if a page needs it, and returns needed. Take is faster without.
func (v *values) setNull(needed bool) bool {
	if v.typed.Truncate(v.count); needed {
		v.typed.AppendNull()
	}
	v.faulty = len(v.failed) > 0 || needed && !v.conversion.to.Nullable
	return needed
}

func (v *values) appendTo(out *columnar.Buffer, picks []int32) {
	if out.Type.Kind != columnar.Bool {
		out.Take(v.typed, picks)
		return
	}
	for _, i := range picks { // Take would allocate
		if int(i) == v.count {
			out.AppendNull()
		} else {
			out.AppendBool(v.typed.Bits[i/8]>>(i%8)&1 == 1)
		}
	}
}

// fault returns why a value does not fit the type, or nil.
func (v *values) fault(pick int32) error {
	switch {
	case int(pick) == v.count:
		return checkNull(v.conversion.to)
	case len(v.failed) == 0 || !v.failed[pick]:
		return nil
	}
	v.trial.Reset(v.trial.Type)
	return v.conversion.one(v.trial, v.stored, int(pick))
}

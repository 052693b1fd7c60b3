package committed

// State that is too large for one transaction is replaced over several epochs. Those before the last
// repeat the record of the epoch before them, with a placeholder in place of each operator's layout. So after a
// crash the next run finds the same differences to its file, and also that this state is unusable.

// replacing is the placeholder. No layout has it as its hash.
const replacing = "replacing"

// BeginReplacing makes the epochs until EndReplacing record that the state under these stable names
// is being replaced.
func (c *Epoch) BeginReplacing(names []string) {
	r := c.loaded
	r.Layouts = merged(r.Layouts, nil)
	for _, as := range names {
		r.Layouts[as] = replacing
	}
	c.interim = &r
}

// EndReplacing makes the next epoch record the present pipeline.
func (c *Epoch) EndReplacing() { c.interim = nil }

// Replacing reports whether the changelog holds only a part of the state under a stable name.
func (r *Record) Replacing(as string) bool { return r.Layouts[as] == replacing }

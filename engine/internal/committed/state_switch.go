package committed

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
)

// Switch replaces the state of some operators. The old state may be the only copy of their data, and the new state may be
// too large for one transaction. So the new state is written beside the old state, under new stable names:
//
//  1. The epochs that write the new state repeat the last epoch's record, and list the new names as dropped. After a
//     crash, any pipeline file and any release finds what it would have found before.
//  2. One epoch records the present pipeline file with the new names, and lists the old names as dropped.
//  3. Later epochs delete the records of dropped names, and then forget these names; see Epoch.Forget.
//
// A new name ends with the number of the switch's first epoch. So no record or checkpoint has it yet.
type Switch struct {
	// Names maps each old stable name to the new stable name.
	Names map[string]string
	// Abandoned lists the names of interrupted switches. The caller should delete their records first and then call
	// Deleted, so that a series of failures does not fill the changelog.
	Abandoned []string

	last *Epoch
}

// BeginSwitch begins a switch. A take-over can make only one switch, before it commits any other epoch. If the switch
// fails, the Epoch must be loaded again.
func (c *Epoch) BeginSwitch(operators []*dsl.Node) (*Switch, error) {
	if number := c.Number.Load(); number != c.loaded.Epoch {
		return nil, fmt.Errorf("state cannot be replaced after epoch %d has recorded the present file", number)
	}
	s, r := &Switch{Names: map[string]string{}, last: c}, *cmp.Or(c.Topics.beforeAdoption, &c.loaded)
	for _, n := range operators {
		as := c.Names.Of(n)
		s.Names[as] = fmt.Sprintf("%s@%d", OriginalName(as), r.Epoch+1)
	}
	for _, as := range r.Dropped {
		if _, rebuilt := r.Rereads.Rebuilt[as]; strings.Contains(as, "@") && !rebuilt && len(c.side.keysOf(as)) == 0 {
			s.Abandoned = append(s.Abandoned, as)
		}
	}
	r.Dropped = slices.Concat(r.Dropped, slices.Sorted(maps.Values(s.Names)))
	if c.Changelog.Renewed > r.Epoch { // what is written now may hide that records were lost
		r.Layouts = merged(r.Layouts, nil)
		for _, as := range slices.AppendSeq(slices.Clone(c.Names.Dropped), maps.Keys(c.Fingerprints.LayoutHashes())) {
			r.Layouts[as] = replacing
		}
	}
	c.switchRecord = &r
	return s, nil
}

// OriginalName returns a stable name without what a switch or a drop has added.
func OriginalName(as string) string {
	if i := strings.IndexAny(as, "@~"); i >= 0 {
		return as[:i]
	}
	return as
}

// Deleted removes the abandoned names from the next epoch's list of dropped names. The caller has deleted their records.
func (s *Switch) Deleted() {
	abandoned := func(as string) bool { return slices.Contains(s.Abandoned, as) }
	s.last.switchRecord.Dropped = slices.DeleteFunc(s.last.switchRecord.Dropped, abandoned)
	s.last.Names.Dropped = slices.DeleteFunc(s.last.Names.Dropped, abandoned)
}

// Finish makes the next epoch commit the switch. All that is recorded under an old name moves to the new one.
func (s *Switch) Finish(w Writer) error {
	c := s.last
	c.switchRecord = nil
	if len(s.Names) == 0 {
		return nil
	}
	c.side.rename(s.Names)
	c.Names.rename(s.Names)
	c.Fingerprints.rename(s.Names)
	c.Verdicts.rename(s.Names)
	c.Operators.rename(s.Names)
	return c.Rewinds.rename(w, s.Names)
}

// renames maps old stable names to new ones.
type renames map[string]string

func (r renames) of(as string) string { return cmp.Or(r[as], as) }

// renamed returns a copy of entries under the new names.
func renamed[V any](to renames, entries map[string]V) map[string]V {
	moved := make(map[string]V, len(entries))
	for as, v := range entries {
		moved[to.of(as)] = v
	}
	return moved
}

// Forget makes the next epoch delete all that the splits topic holds under the dropped names. The changelog must no
// longer have records of these names. The names can then be used again.
func (c *Epoch) Forget(w Writer) error {
	for _, as := range c.Names.Dropped {
		for _, key := range c.side.keysOf(as) {
			c.side.set(key, nil)
		}
		c.Verdicts.set(operatorVerdictKey(as), Verdict{})
	}
	if err := c.Rewinds.forget(w, c.Names.Dropped); err != nil {
		return err
	}
	c.Names.Dropped = nil
	return nil
}

// UsesName reports whether the last epoch or the next keeps an operator's state under a stable name.
func (c *Epoch) UsesName(as string) bool {
	return c.Names.Owners(dsl.Operator)[as] != "" || c.Number.Load() <= c.loaded.Epoch && c.loaded.Names.Owners(dsl.Operator)[as] != ""
}

package committed

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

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
	s, r := &Switch{Names: map[string]string{}, last: c}, *cmp.Or(c.beforeAdoption, &c.loaded)
	for _, n := range operators {
		as := c.StableName(n)
		s.Names[as] = fmt.Sprintf("%s@%d", OriginalName(as), r.Epoch+1)
	}
	for _, as := range r.Dropped {
		if _, rebuilt := r.Rereads.Rebuilt[as]; strings.Contains(as, "@") && !rebuilt && len(c.sideKeysOf(as)) == 0 {
			s.Abandoned = append(s.Abandoned, as)
		}
	}
	r.Dropped = slices.Concat(r.Dropped, slices.Sorted(maps.Values(s.Names)))
	if c.Changelog.Renewed > r.Epoch { // what is written now may hide that records were lost
		r.Layouts = merged(r.Layouts, nil)
		for _, as := range slices.AppendSeq(slices.Clone(c.Dropped), maps.Keys(c.LayoutHashes())) {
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
	s.last.Dropped = slices.DeleteFunc(s.last.Dropped, abandoned)
}

// Finish makes the next epoch commit the switch. All that is recorded under an old name moves to the new one.
func (s *Switch) Finish(w Writer) error {
	c := s.last
	c.switchRecord = nil
	if len(s.Names) == 0 {
		return nil
	}
	c.Dropped = slices.Concat(c.Dropped, slices.Sorted(maps.Keys(s.Names)))
	operators := maps.Clone(c.Names[dsl.Operator.String()]) // a backfill shares the map of names
	for node, name := range operators {
		operators[node] = stableName{s.rename(name.As), name.Was, name.Part}
	}
	c.Names = merged(c.Names, StableNames{dsl.Operator.String(): operators})
	c.emitted = renamed(s, c.emitted)
	c.ended = renamed(s, c.ended)
	c.Unfinished = renamed(s, c.Unfinished)
	c.formerGrids = renamed(s, c.formerGrids)
	c.upstreamHashes = renamed(s, c.upstreamHashes)
	if stale := c.stale[dsl.Operator.String()]; stale != nil {
		c.stale[dsl.Operator.String()] = renamed(s, stale)
	}
	s.moveFingerprints()
	s.moveSideRecords()
	for as, to := range s.Names {
		c.setVerdict(operatorVerdictKey(to), c.verdict(operatorVerdictKey(as)))
	}
	return s.moveRereads(w)
}

func (s *Switch) rename(as string) string {
	if to, ok := s.Names[as]; ok {
		return to
	}
	return as
}

// renamed returns a copy of entries under the new names.
func renamed[V any](s *Switch, entries map[string]V) map[string]V {
	moved := make(map[string]V, len(entries))
	for as, v := range entries {
		moved[s.rename(as)] = v
	}
	return moved
}

// moveFingerprints computes the fingerprints again, since the fingerprint of a table's reader covers the table's stable
// name.
func (s *Switch) moveFingerprints() {
	c, was := s.last, *s.last.Fingerprints
	was.Expressions, was.Streams = renamed(s, was.Expressions), renamed(s, was.Streams)
	was.Programs, was.Newest = renamed(s, was.Programs), renamed(s, was.Newest)
	was.Formats, was.Assumed = map[string]string{}, nil
	for id, hash := range c.Fingerprints.Formats {
		operator, source, _ := strings.Cut(id, " ")
		was.Formats[s.rename(operator)+" "+source] = hash
	}
	for _, id := range c.Fingerprints.Assumed {
		was.Assumed = append(was.Assumed, s.rename(id))
	}
	c.Fingerprints = c.presentFingerprints(&Recorded{Epoch: Record{Names: c.Names, Fingerprints: &was}})
	for _, sink := range c.plan.TableSinks() {
		if target := was.Targets[c.TargetID(sink)]; target.Rows == Refreshing {
			c.BeginRefresh(sink, target.Sweep)
		}
	}
}

func (s *Switch) moveSideRecords() {
	c := s.last
	for as, to := range s.Names {
		for _, key := range c.sideKeysOf(as) {
			c.newSide[strings.Replace(key, "/"+as, "/"+to, 1)] = c.sideValue(key)
			c.setSideRecord(key, nil)
		}
	}
}

func (s *Switch) moveRereads(w Writer) error {
	c := s.last
	for as, to := range s.Names {
		misses, has := c.rereads.Missed[as]
		if !has {
			continue
		}
		if err := c.write(w, missesKind+"/"+to, misses); err != nil {
			return err
		}
		c.rereads = c.rereads.WithMisses(to, misses)
	}
	c.rereads.Rebuilt = renamed(s, c.rereads.Rebuilt)
	return nil
}

// Forget makes the next epoch delete all that the splits topic holds under the dropped names. The changelog must no
// longer have records of these names. The names can then be used again.
func (c *Epoch) Forget(w Writer) error {
	c.rereads.Rebuilt, c.rereads.Missed = maps.Clone(c.rereads.Rebuilt), maps.Clone(c.rereads.Missed)
	for _, as := range c.Dropped {
		for _, key := range c.sideKeysOf(as) {
			c.setSideRecord(key, nil)
		}
		c.setVerdict(operatorVerdictKey(as), Verdict{})
		delete(c.rereads.Rebuilt, as)
		if _, has := c.rereads.Missed[as]; !has {
			continue
		}
		delete(c.rereads.Missed, as)
		if err := w.Append(c.plan.SplitsTopic(), 0, time.Now().UnixMilli(), []byte(missesKind+"/"+as), nil); err != nil {
			return err
		}
	}
	c.Dropped = nil
	return nil
}

// UsesName reports whether the last epoch or the next keeps an operator's state under a stable name.
func (c *Epoch) UsesName(as string) bool {
	return c.Names.Owners(dsl.Operator)[as] != "" || c.Number.Load() <= c.loaded.Epoch && c.loaded.Names.Owners(dsl.Operator)[as] != ""
}

package tier

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

// A cluster writes a marker each period, so their number tells for how long it has run.
const (
	// newPeriods is the age up to which another cluster's fresh marker may be from just before this one began.
	newPeriods = 10
	// youth is the age up to which a node looks for predecessors, which takes a listing of the whole store.
	youth = 7 * 24 * time.Hour
)

// predecessor is another cluster that has backups in the store, and is not known to run.
type predecessor struct {
	cluster meta.ID
	marker  int64 // its highest number
	newest  BackupName
}

// watchPredecessors reports that the cluster may be an accident: a supervisor starts the same command after a
// volume is lost, and an empty directory founds a new cluster. Clusters may also share a store on purpose, so the
// node serves, and withdraws the report once the other cluster writes a marker.
func (t *Tier) watchPredecessors(ctx context.Context) {
	defer t.reportPredecessors(ctx, nil)
	var found []predecessor
	var failure fault
	for pause := t.tick(); wait.For(ctx, pause) == nil; {
		r := t.o.Image().Tier()
		if r == nil || !t.up.Load() {
			continue
		}
		if r.Claimed != 0 || r.Seen.Number*r.Seen.PeriodMs > youth.Milliseconds() {
			return
		}
		var err error
		if found == nil {
			found, err = t.findPredecessors(ctx, r.Seen.Number <= newPeriods)
		} else {
			found = slices.DeleteFunc(found, func(p predecessor) bool { return t.dismisses(ctx, p) })
		}
		if err == nil && len(found) == 0 {
			return
		}
		if ctx.Err() == nil && failure.set(err) {
			t.o.Logger.Warn("cannot search the tier for the backups of an earlier cluster; still trying", "error", err)
		}
		t.reportPredecessors(ctx, found)
		pause = t.period()
	}
}

// findPredecessors returns them by their newest backup, the latest first.
func (t *Tier) findPredecessors(ctx context.Context, isNew bool) (found []predecessor, err error) {
	clusters, err := BackupClusters(ctx, t.o.Store)
	if err != nil {
		return nil, err
	}
	for _, cluster := range clusters {
		if cluster == t.o.Image().ClusterID() {
			continue
		}
		all, text, err := t.markers.lastMarker(ctx, cluster)
		if err != nil {
			return nil, err
		}
		names, err := (&Backups{store: t.markers, cluster: cluster}).List(ctx)
		if err != nil {
			return nil, err
		}
		if len(names) > 0 && (isNew || time.Since(text.Time) > quietPeriods*text.period()) {
			found = append(found, predecessor{cluster, all.highest().number, names[len(names)-1]})
		}
	}
	slices.SortFunc(found, func(a, b predecessor) int { return b.newest.Time().Compare(a.newest.Time()) })
	return found, nil
}

// dismisses reports whether p has turned out to run, or has no backups any more.
func (t *Tier) dismisses(ctx context.Context, p predecessor) bool {
	if all, err := t.markers.listMarkers(ctx, p.cluster); err == nil && all.highest().number > p.marker {
		return true
	}
	names, err := (&Backups{store: t.markers, cluster: p.cluster}).List(ctx)
	return err == nil && len(names) == 0
}

// reportPredecessors names all, since the latest may be an accident too.
func (t *Tier) reportPredecessors(ctx context.Context, found []predecessor) {
	if len(found) == 0 {
		if t.predecessor.get() != nil && ctx.Err() == nil {
			t.o.Logger.Warn("the other cluster's backups are no longer reported as a problem")
		}
		t.predecessor.set(nil)
		return
	}
	var choices []string
	for _, p := range found {
		choices = append(choices, fmt.Sprintf("--cluster %s (last backup %s UTC)", p.cluster, p.newest.Time().UTC().Format(time.DateTime)))
	}
	err := fmt.Errorf(`this cluster began empty, but %s has backups of another, which is not known to run: if its disks were lost, stop all nodes now, `+
		`since a restore keeps none of their writes, and run "millrace cluster restore" on an empty directory with this --tier and %s; `+
		`if this cluster is meant to be new, run "millrace cluster claim-tier", which leaves those backups alone`, t.o.Store, strings.Join(choices, " or "))
	if t.predecessor.set(err) {
		t.o.Logger.Error("this may be an empty cluster in the place of a lost one", "error", err)
	}
}

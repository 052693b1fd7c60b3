package workers

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// finish ends the input, has one undisturbed worker read all of it, and compares the outputs.
func (tr *trial) finish() {
	tr.t.Helper()
	tr.awaitInSync()
	tr.feed.finish()
	calm := tr.runUndisturbed()
	tr.Await("the output of the undisturbed run", func() error {
		if found := tr.results.differences(calm); found != nil {
			return errors.New(strings.Join(found, "\n"))
		}
		return nil
	})
	for _, m := range tr.workers {
		m.Stop()
	}
	tr.results.awaitEnd()
	for _, difference := range tr.results.differences(calm) {
		tr.t.Error(difference)
	}
	tr.checkCopies()
	tr.checkVersions()
	for _, output := range slices.Concat(streams, tables) {
		rows := len(calm.rows(output))
		if tr.t.Logf("%s has %d rows", output, rows); rows == 0 {
			tr.t.Errorf("the input does not exercise %s", output)
		}
	}
}

func (tr *trial) runUndisturbed() *results {
	tr.t.Helper()
	calm, m := watch(tr, "calm"), tr.AddMachine("calm")
	tr.launch(m, deployment{name: "calm", workers: 1, version: 1})
	calm.awaitTicks(tr.feed.ticks.Load())
	tr.Await("the undisturbed run to finish", func() error {
		// The last rows of placed wait until nothing has come from places for a second.
		if placed := len(calm.output("placed")); placed < tr.feed.low {
			return fmt.Errorf("placed has %d of %d rows", placed, tr.feed.low)
		}
		offsets, err := tr.admin.FetchOffsets(tr.briefly(), "calm")
		if read := offsets["owners"][0].At + offsets["owners"][1].At; err == nil && read < tr.feed.ticks.Load()-1 {
			return fmt.Errorf("it has read only %d owners", read)
		}
		return err
	})
	m.Stop()
	calm.awaitEnd()
	return calm
}

// checkCopies checks that each lane's readings are copied once and in order, and that the old version has
// copied none after the new one.
func (tr *trial) checkCopies() {
	tr.t.Helper()
	type row struct{ ID, Lane, Version int }
	var last [lanes]row
	for lane := range last {
		last[lane].ID = lane - lanes
	}
	for _, record := range tr.results.output("copies") {
		r := decode[row](tr, record)
		if before := last[r.Lane]; r.ID != before.ID+lanes || r.Version < before.Version {
			tr.t.Fatalf("copies has %+v after %+v", r, before)
		}
		last[r.Lane] = r
	}
	for lane, r := range last {
		if want := (row{(int(tr.feed.ticks.Load())-1)*lanes + lane, lane, tr.file.version}); r != want {
			tr.t.Errorf("copies ends with %+v, want %+v", r, want)
		}
	}
}

// checkVersions checks that each rolling update has switched once.
func (tr *trial) checkVersions() {
	tr.t.Helper()
	var versions []string
	var shards []int
	for _, l := range tr.results.history() {
		versions, shards = append(versions, l.Version), append(shards, l.Shards)
	}
	tr.t.Logf("the layouts had %v shards", shards)
	versions = slices.Compact(versions)
	if want := tr.file.version + tr.upgrades; max(len(versions), 1) != want {
		tr.t.Errorf("the layouts had the versions %v, want %d", versions, want)
	}
}

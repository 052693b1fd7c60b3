package file

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
)

// numberedRuns are runs over a pattern whose files hold their own names.
type numberedRuns struct{ *runs }

func (r numberedRuns) create(names ...string) {
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(r.dir, name+".log"), []byte(name+"\n"), 0o644); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r numberedRuns) delete(names ...string) {
	for _, name := range names {
		if err := os.Remove(filepath.Join(r.dir, name+".log")); err != nil {
			r.t.Fatal(err)
		}
	}
}

// wantNumbers lists the files, and forgets those that are gone, as the engine does.
func (r numberedRuns) wantNumbers(want string) {
	r.t.Helper()
	s := r.source(false)
	defer s.Close()
	splits, err := s.Splits(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	var got []string
	for _, split := range splits {
		got = append(got, fmt.Sprint(strings.TrimSuffix(filepath.Base(split.ID), ".log"), "=", split.Partition))
	}
	if strings.Join(got, " ") != want {
		r.t.Fatalf("the splits are %v, want %s", got, want)
	}
	gone, summary := s.(connector.Forgetter).Gone()
	for _, id := range gone {
		delete(r.committed, id)
		r.committed["forgotten"] = summary
	}
}

// dropNumbers leaves the positions as v0.3.0 wrote them.
func (r numberedRuns) dropNumbers() {
	for id, pos := range r.committed {
		_, r.committed[id] = cutNumber(pos)
	}
}

func TestSplitsKeepTheirNumbers(t *testing.T) {
	for _, old := range []bool{false, true} {
		r := numberedRuns{newRuns(t, "*.log")}
		r.create("b", "c")
		r.run()
		if old {
			r.dropNumbers()
		}
		r.delete("b")
		r.create("a", "d")
		r.wantNumbers("a=2 c=1 d=3")
		r.run()
		r.delete("d")
		r.create("e")
		r.wantNumbers("a=2 c=1 e=4")
	}
}

func TestUnreadFilesKeepTheirPlaces(t *testing.T) {
	r := numberedRuns{newRuns(t, "*.log")}
	r.create("a", "b", "c")
	r.run()
	maps.DeleteFunc(r.committed, func(id string, _ []byte) bool { return filepath.Base(id) != "c.log" })
	r.delete("b", "c")
	r.create("d")
	r.wantNumbers("a=0 d=3")
}

func TestForgottenFilesKeepTheirNumbers(t *testing.T) {
	for _, old := range []bool{false, true} {
		r := numberedRuns{newRuns(t, "*.log")}
		var names []string
		for i := range 100 {
			names = append(names, fmt.Sprint("f", i))
		}
		r.create(names...)
		r.run()
		r.delete(names...)
		r.create("g")
		r.wantNumbers("g=100")
		if len(r.committed) != keptDeleted+1 {
			t.Fatalf("%d positions are left", len(r.committed))
		}
		if old {
			r.dropNumbers()
		}
		r.wantNumbers("g=100")
	}
}

// The engine does not know the number of a split that is no longer listed.
func TestReplayHasTheNumberOfTheRun(t *testing.T) {
	r := numberedRuns{newRuns(t, "*.log")}
	r.create("b")
	r.run()
	r.create("a")
	r.run()
	s := r.source(false)
	defer s.Close()
	splits, err := s.Splits(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	id := splits[0].ID
	reader, err := s.(connectors.Replayer).Replay(t.Context(), connectors.Split{ID: id, Partition: 9}, nil, r.committed[id])
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	if got, err := reader.Read(t.Context()); err != nil || got.Batch.Pos.Partition != 1 {
		t.Fatalf("the replay returns %+v, %v; want rows with the number 1", got, err)
	}
}

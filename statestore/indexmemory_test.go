package statestore

import (
	"bytes"
	"log/slog"
	"regexp"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestIndexesUnderEveryBudget: once the indexes outgrew the block cache, a task dropped all of them, and
// every read cost twice as much.
func TestIndexesUnderEveryBudget(t *testing.T) {
	const layers, perLayer, stored = 5, 4000, 20000
	budget := NewBudget(64 << 20)
	s := openWithin(t, vfstest.NewMem(), budget)
	defer s.Close()
	var logged bytes.Buffer
	s.minFile, s.health.logger = 0, slog.New(slog.NewTextHandler(&logged, nil))
	e := &eventIDs{t: t, task: restoreTask(t, s, []int32{0, 1, 2, 3}, &changelog{})}
	for i := range layers {
		e.add(0, i*perLayer, perLayer)
		e.moveToDisk(0)
	}
	// Half of the keys are new. It returns the indexes, and whether Pebble had to answer.
	read := func(limit int64) (used indexBytes, declined bool) {
		budget.SetLimit(limit)
		e.task.Commit()
		must(t, e.task.flush())
		e.check(0, stored-2*perLayer, 4*perLayer, stored)
		declined = e.task.disk.iter != nil
		e.moveToDisk(0)
		used, _ = s.indexUsage()
		if used.held() > limit/2 {
			t.Errorf("the indexes hold %+v of a budget of %d bytes", used, limit)
		}
		return used, declined
	}
	all, _ := read(64 << 20)
	roomy := budget.tableBytes()
	budget.blocks.yield(1) // the least block cache would hold the indexes of five million keys
	if got := roomy - budget.tableBytes(); got != float64(all.held()) {
		t.Errorf("indexes of %+v displace %v bytes of rows", all, got)
	}
	if used, declined := read(2 * all.held()); used != all || declined || logged.Len() > 0 {
		t.Errorf("in half of the budget: %+v of %+v, declined %v, logged %q", used, all, declined, &logged)
	}
	if used, declined := read(2*all.blocks + all.filters); used.blocks != all.blocks || used.filters < all.filters/3 || declined {
		t.Errorf("with room for half of the filters: %+v of %+v, declined %v", used, all, declined)
	}
	if used, declined := read(all.blocks); used.filters > 0 || used.blocks < all.blocks/3 || !declined {
		t.Errorf("with room for half of the blocks: %+v of %+v, declined %v", used, all, declined)
	}
	named := regexp.MustCompile(`state_memory to (\d+)MiB`).FindAllStringSubmatch(logged.String(), -1)
	if len(named) != 1 {
		t.Fatalf("want one warning, got %q", &logged)
	}
	mib, err := strconv.ParseInt(named[0][1], 10, 64)
	must(t, err)
	if used, declined := read(mib << 20); used != all || declined {
		t.Errorf("with the %d MiB that the warning names: %+v of %+v, declined %v", mib, used, all, declined)
	}

	// The first warning once came while few files had been read, and named a third of what was needed.
	logged.Reset()
	budget.blocks.advised.Store(all.wanted())
	budget.SetLimit(all.blocks)
	e.task.disk.direct.wanted = all.wanted() / 2
	e.task.Commit()
	if logged.Len() > 0 {
		t.Errorf("it warns while indexes are being loaded: %q", &logged)
	}
	e.task.Commit()
	if !bytes.Contains(logged.Bytes(), []byte(named[0][0])) {
		t.Errorf("it does not correct a size that has become too small: %q", &logged)
	}
}

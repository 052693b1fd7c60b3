//go:build unix

package iceberg

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/conformance/rig"
)

// staysInBounds makes more deliveries than the hundred manifests at which the sink merges them.
func staysInBounds(l lake) {
	const deliveries = 105
	f := l.newFlow("upkeep")
	worker := f.start("first", "2m")
	f.advance()
	for _, table := range []string{"upkeep.events", "upkeep.totals"} {
		l.py(table, "table.transaction().set_properties({'history.expire.max-snapshot-age-ms': 0, 'history.expire.min-snapshots-to-keep': 10}).commit_transaction()")
	}
	for range deliveries {
		f.hold().pass(accepted)
	}
	f.stop(worker)
	for table, rows := range map[string]string{"upkeep.events": events(0, f.sent), "upkeep.totals": totals(f.sent)} {
		l.expectOf(allReaders, table, rows)
		var snapshots, manifests int
		counts := l.py(table, "len(table.snapshots()), len(table.current_snapshot().manifests(table.io))")
		if _, err := fmt.Sscanf(counts, "(%d, %d)", &snapshots, &manifests); err != nil || snapshots != 10 || manifests > 20 {
			l.Errorf("%s has %s snapshots and manifests", table, counts)
		}
		used := strings.Fields(strings.ReplaceAll(l.must("audit", table), "s3://"+rig.Bucket+"/", ""))
		if stored, err := l.store.Keys(strings.ReplaceAll(table, ".", "/")); err != nil || !slices.Equal(stored, used) {
			l.Errorf("%s uses %d files, and the store has %d: %v", table, len(used), len(stored), err)
		}
	}
}

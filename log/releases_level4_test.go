package log

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// belowLevel4 reports whether an archive of testdata/releases is older than backups and imports.
func belowLevel4(archive string) bool {
	return belowLevel3(archive) || strings.Contains(archive, "90e5ba2f")
}

// Only the tier of a release is left, and its backup brings back what the disks held.
func TestReleasedBackupsAreRestored(t *testing.T) {
	t.Parallel()
	archives, _ := filepath.Glob("testdata/releases/*/*.tar.gz")
	archives = slices.DeleteFunc(archives, belowLevel4)
	if len(archives) == 0 {
		t.Fatal("no archives")
	}
	for _, archive := range archives {
		t.Run(strings.TrimPrefix(filepath.ToSlash(archive), "testdata/releases/"), func(t *testing.T) {
			t.Parallel()
			disk, withTier := vfstest.NewMem(), releasedTier(t, archive)
			var o Options
			withTier(&o)
			if _, err := Restore(within(t), RestoreOptions{DataDir: releaseDir, Tier: o.Tier, fs: disk}); err != nil {
				t.Fatal(err)
			}
			n := openNode(t, disk, releaseOptions, withTier)
			addr := serve(t, n)
			checkReleasedRecords(t, addr)
			expectReleased(t, addr, "payments", 0, []string{"0=committed", "5=plain"})
			expectReleased(t, addr, "history", 0, releasedHistory())
			checkReleasedSecurity(t, n, admin(t, addr))
			checkReleasedImport(t, archive, addr)
			continueReleasedShareGroup(t, addr)
		})
	}
}

// checkReleasedImport expects that only the topic that was cut over takes records.
func checkReleasedImport(t *testing.T, archive, addr string) {
	if belowLevel4(archive) {
		return
	}
	ctx, cl := within(t), client(t, addr)
	produce(t, cl, "arrived", "today")
	expectReleased(t, addr, "arrived", 0, []string{"4=committed", "6=today"})

	expectReleased(t, addr, "arriving", 0, []string{"4=committed"})
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "arriving"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a write before the cut-over: %v", err)
	}
	if stable, err := admin(t, addr).ListCommittedOffsets(ctx, "arriving"); err != nil || stable["arriving"][0].Offset != 6 {
		t.Errorf("the source's transaction is no longer open: %+v, %v", stable, err)
	}
}

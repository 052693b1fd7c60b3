package log

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/storage"
)

// TestConnectionsLeaveFilesForTheDisk: 1100 silent connections under ulimit -n 1024 took
// every file that the disk needed. Where the limit is high enough nothing changes.
func TestConnectionsLeaveFilesForTheDisk(t *testing.T) {
	out := newLogged()
	for _, c := range []struct {
		limit, given                  int
		connections, writers, readers int
		lines                         int
	}{
		{1 << 20, 4096, 4096, 4096, 256, 0},
		{1024, 100, 100, 256, 128, 0},
		{1024, 4096, 512, 256, 128, 1},
		{10, 4096, 5, 2, 1, 2},
	} {
		o := Options{DataDir: "data", FS: vfstest.NewMem(), Logger: out.logger(), MaxConnections: c.given}
		o.setDefaults()
		var disk storage.Options
		budgetOpenFiles(c.limit, &o, &disk)
		if o.MaxConnections != c.connections || disk.MaxOpenWriters != c.writers || disk.MaxOpenSegments != c.readers {
			t.Errorf("of %d files %d are for connections, %d for writing, %d for reading; want %+v", c.limit,
				o.MaxConnections, disk.MaxOpenWriters, disk.MaxOpenSegments, c)
		}
		if lines := strings.Count(out.String(), "open file limit is too low"); lines != c.lines {
			t.Errorf("%d files: %d lines, want %d", c.limit, lines, c.lines)
		}
	}
}

package child

import (
	"context"
	"fmt"
	"os"
	"runtime/metrics"

	"github.com/millrace/millrace/internal/wait"
)

// exitAbove ends this process if the Go runtime holds more than limit bytes before ctx ends. It works on every
// system, but can be late, because it shares one processor with the work.
func exitAbove(ctx context.Context, limit int64) {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	for wait.For(ctx, checkMemoryEvery) == nil {
		metrics.Read(samples)
		if samples[0].Value.Uint64()-samples[1].Value.Uint64() > uint64(limit) {
			os.Exit(exitMemory)
		}
	}
}

// watchMemory returns when ctx ends, or with ErrMemory once Linux reports more than limit bytes for a process. It
// does not count the program's code, which the parent shares.
func watchMemory(ctx context.Context, pid int, limit int64) error {
	statm, err := os.Open(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		<-ctx.Done()
		return nil
	}
	defer statm.Close()
	for text := make([]byte, 128); wait.For(ctx, checkMemoryEvery) == nil; {
		var size, resident, shared int64 // in pages
		n, _ := statm.ReadAt(text, 0)
		if _, err := fmt.Sscan(string(text[:n]), &size, &resident, &shared); err == nil && (resident-shared)*int64(os.Getpagesize()) > limit {
			return ErrMemory
		}
	}
	return nil
}

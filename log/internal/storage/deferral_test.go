package storage

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func TestARoundWaitsForTheRestOfARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, logs := journalDisk(t, vfstest.NewMem(), 2, func(*Options) {})
		add := func(l *Log, value string) {
			if _, err := l.Append(plainBatch(value), AppendOptions{Deferred: true}); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(when string, first, second int64) {
			synctest.Wait()
			if a, b := logs[0].Durable(), logs[1].Durable(); a != first || b != second {
				t.Errorf("%s the logs are durable to %d and %d, want %d and %d", when, a, b, first, second)
			}
		}
		expect("at first", 0, 0)
		add(logs[0], "a")
		add(logs[1], "b")
		expect("within a request", 0, 0)
		logs[1].RequestCommit()
		expect("after it", 1, 1)
		add(logs[0], strings.Repeat("c", maxStagedAppend))
		expect("after a large append", 2, 1)
		if err := n.Close(-1); err != nil {
			t.Fatal(err)
		}
	})
}

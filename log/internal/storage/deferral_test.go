package storage

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func TestARoundWaitsForTheRestOfARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, logs := journalDisk(t, vfstest.NewMem(), 2, func(*Options) {})
		add := func(l *Log, more bool) {
			if _, err := l.Append(plainBatch("a"), AppendOptions{More: more}); err != nil {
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
		add(logs[0], true)
		expect("within a request", 0, 0)
		add(logs[1], false)
		expect("after it", 1, 1)

		add(logs[0], true)
		time.Sleep(maxDeferral)
		expect("after a request whose last append failed", 2, 1)
		if err := n.Close(-1); err != nil {
			t.Fatal(err)
		}
	})
}

package shuffle

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// slowLog takes a second for each record, and notes the record's last byte.
type slowLog []byte

func (l *slowLog) Append(_ string, _ int32, _ int64, _, value []byte) error {
	time.Sleep(time.Second)
	*l = append(*l, value[len(value)-1])
	return nil
}

// With a sync.Mutex in the writer this test never ends, and neither does a test that freezes a worker at that moment.
func TestTasksTakeTurnsWhileTheLogIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWriter(topic, 0, 1)
		var written slowLog
		var tasks sync.WaitGroup
		for _, letter := range []byte("ab") {
			tasks.Go(func() {
				if err := w.Send(&written, 1, 0, slices.Repeat([]byte{letter}, partBytes+1)); err != nil {
					t.Error(err)
				}
			})
		}
		tasks.Wait()
		if got := string(written); got != "aabb" && got != "bbaa" {
			t.Errorf("the parts of two messages were written as %q", got)
		}
	})
}

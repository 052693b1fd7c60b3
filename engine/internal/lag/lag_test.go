package lag

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors"
)

// source has splits whose positions are one byte. A negative end makes it hang.
type source struct{ end atomic.Int64 }

func (s *source) Lag(ctx context.Context, at map[connectors.Split][]byte) (map[connectors.Split]int64, error) {
	if s.end.Load() < 0 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	lag := map[connectors.Split]int64{}
	for split, pos := range at {
		lag[split] = s.end.Load() - int64(pos[0])
	}
	return lag, nil
}

func TestMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src, written := &source{}, time.Now().Add(-time.Hour)
		m := NewMeter(src)
		var down atomic.Bool
		go m.Run(t.Context(), func(cause error) { down.Store(cause != nil) })
		commit := func(pos byte) { m.Track(map[connectors.Split]Progress{{}: {[]byte{pos}, written}}) }
		after := func(d time.Duration, story string, rows int64, age time.Duration, known bool) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if down.Load() != (story == "an outage") {
				t.Errorf("%s: outage is %v", story, down.Load())
			}
			if r, a, k := m.Lag(); r != rows || a != age || k != known {
				t.Errorf("%s: lag is %d, %v, %v; want %d, %v, %v", story, r, a, k, rows, age, known)
			}
		}
		after(0, "no positions", 0, 0, false)
		src.end.Store(10)
		commit(4)
		after(0, "an old backlog", 6, time.Hour, true)
		commit(10)
		after(time.Minute, "caught up", 0, 0, true)
		commit(10)
		src.end.Store(11)
		after(time.Second, "a record after a quiet hour", 1, time.Second, true)
		src.end.Store(50)
		after(9*time.Second, "stuck", 40, 10*time.Second, true)
		src.end.Store(-1)
		after(interval+timeout, "no answer", 0, 0, false)
		after(interval+outageAfter-timeout, "an outage", 0, 0, false)
		src.end.Store(10)
		after(interval+timeout, "recovered", 0, 0, true)
	})
}

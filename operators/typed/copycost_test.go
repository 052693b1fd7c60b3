package typed

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/operators/operatortest"
)

// slowCopy is a state that takes a millisecond of virtual time to decode.
type slowCopy struct {
	data   []byte
	Opaque chan int // a state that can be stored by its fields does not use its marshaler
}

func (s slowCopy) MarshalBinary() ([]byte, error) { return s.data, nil }

func (s *slowCopy) UnmarshalBinary(data []byte) error {
	time.Sleep(time.Millisecond)
	s.data = append([]byte(nil), data...)
	return nil
}

// An order book took fifty times as long without CacheState, and the run gave no hint.
func TestWarnsOnceIfCopiesTakeMostOfTheTime(t *testing.T) {
	const rows = 20_000
	for name, test := range map[string]struct {
		bytes    int
		keys     int64
		callback time.Duration
		cache    bool
		warnings int
	}{
		"large state":     {bytes: 300, keys: 3, warnings: 1},
		"cached":          {bytes: 300, keys: 3, cache: true},
		"small state":     {bytes: 100, keys: 3},
		"slow callback":   {bytes: 300, keys: 3, callback: 2 * time.Millisecond},
		"seldom repeated": {bytes: 300, keys: 4500},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			logger := slog.New(slog.NewTextHandler(&log, nil))
			c := orderCase(t, 0)
			c.Spec = mustKeyed(t, func(struct{}) Process[order, slowCopy, report] {
				return Process[order, slowCopy, report]{CacheState: test.cache, Row: func(k *Key[slowCopy, report], _ order) error {
					k.scope.ctx.Logger = logger // operatortest gives it none
					k.State.data = make([]byte, test.bytes)
					time.Sleep(test.callback)
					return nil
				}}
			})
			for n := range int64(rows) {
				c.Rows = append(c.Rows, operatortest.Row{Values: []any{fmt.Sprint(n % test.keys), "", n}, At: n})
			}
			operatortest.Run(t, c)
			if n := strings.Count(log.String(), "set CacheState"); n != test.warnings {
				t.Errorf("%s: %d warnings, want %d: %s", name, n, test.warnings, &log)
			}
		})
	}
}

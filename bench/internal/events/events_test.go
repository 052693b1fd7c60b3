package events

import (
	"encoding/json"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestEvents(t *testing.T) {
	n := testseed.Size(1<<9, 1<<16)
	for _, c := range []struct {
		name         string
		event        func([]byte, int) []byte
		size, fields int // fields is 0 if it varies, -1 if the event is not JSON
	}{
		{"bid", Bid, 200, 9}, {"sparse", SparseBid, 137, 0}, {"shuffled", ShuffledBid, 200, 9}, {"large", LargeBid, 2050, 10},
		{"ten", TenFields, 214, 10}, {"order", Order, 530, 0}, {"request", Request, 172, -1}, {"reading", Readings{1000, 10}.Append, 61, 4},
	} {
		seen := map[string]bool{}
		size := 0
		for i := range n {
			text := c.event(nil, i)
			size += len(text)
			seen[string(text)] = true
			if i > 100 || c.fields < 0 {
				continue
			}
			var v map[string]any
			if err := json.Unmarshal(text, &v); err != nil || c.fields > 0 && len(v) != c.fields {
				t.Fatalf("%s %d is %s: %v", c.name, i, text, err)
			}
		}
		if len(seen) != n {
			t.Errorf("%s: %d of %d events differ", c.name, len(seen), n)
		}
		if mean := size / n; mean < c.size*95/100 || mean > c.size*105/100 {
			t.Errorf("%s: an event has %d bytes, want about %d", c.name, mean, c.size)
		}
	}
}

package pertable

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
)

// recordEvery is how often rows alone change the State in an Idempotent target.
const recordEvery = time.Minute

// progress remembers how far each copy has come, and so tells one that was restored from a backup. A gap in its
// offsets could not, since the other tables leave gaps too. The engine commits it with each delivery, as Finding.Target.
type progress struct {
	mu  sync.Mutex
	UID string
	To  map[string]int64 // State.To, by the table's ID
}

// resume begins with what the engine has committed.
func (p *progress) resume(d connectors.Delivery) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.UID, p.To = d.UID.String(), map[string]int64{}
	var committed progress
	if json.Unmarshal([]byte(d.Target), &committed) == nil && committed.UID == p.UID {
		maps.Copy(p.To, committed.To)
	}
}

func (p *progress) get(id string) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.To[id]
}

// set forgets the table if to is 0.
func (p *progress) set(id string, to int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.To[id] = to
	if to == 0 {
		delete(p.To, id)
	}
}

// verify implements connectors.OutboxPlan.Verify. Behind gets an idle sink the empty delivery for its audit.
func (p *progress) verify(_ context.Context, _ connectors.Env, d connectors.Delivered) (connectors.Finding, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.UID != d.UID.String() {
		return connectors.Finding{}, nil
	}
	text, err := json.Marshal(p)
	return connectors.Finding{Behind: d.To > d.Start, Target: string(text)}, err
}

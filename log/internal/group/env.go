package group

import (
	"encoding/binary"
	"encoding/hex"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// env is what the groups and the offset store of a partition share: the clock, the
// timers, cluster metadata, and the records and replies of the current step.
type env struct {
	cfg    Config
	rng    *rand.Rand
	wallMs int64 // Unix time at now = 0
	timers coord.Timers[timerKey]
	token  core.Token // latest append
	// position increases with every record, replayed or appended, in log order. For a
	// replayed record it is the offset.
	position int64
	latest   coord.Catalog // latest metadata that a request carried
	settings Settings      // latest per-group configs; nil until metadata provides them

	// Valid during a Step.
	now     time.Duration
	out     *core.Duties
	batch   []coord.KV
	notices []any
}

// timerKey names a deadline: of a member's session, or of a whole group.
type timerKey struct {
	kind   timerKind
	group  string
	member string
}

type timerKind uint8

const (
	sessionTimer   timerKind = iota // no sign of life from a member
	pendingTimer                    // a member id was given out and not used
	rebalanceTimer                  // members have not come back to join
	initialTimer                    // the quiet time before a first rebalance is over
	syncTimer                       // members have not asked for their assignment
	producerTimer                   // time to forget idle producers
	expiryTimer                     // time to look for expired offsets

	// Of members of consumer groups.
	revokeTimer     // partitions have not been given up
	rejoinTimer     // a member of the classic protocol has not joined again
	memberSyncTimer // nor asked for what it may read
)

// wallClock is the present time of day in milliseconds, for records.
func (e *env) wallClock() int64 { return e.wallMs + e.now.Milliseconds() }

// reply answers a request once everything that was appended for g is committed.
// Without a group it answers at once.
func (e *env) reply(g *group, r coord.Request, resp any) {
	var after core.Token
	if g != nil {
		after = g.token
	}
	e.out.AddAfter(after, core.Reply{ID: r.ID, Response: resp})
}

// replyAfterAll responds once every append so far, of any group, is committed.
func (e *env) replyAfterAll(id uint64, resp any) {
	e.out.AddAfter(e.token, core.Reply{ID: id, Response: resp})
}

// stage adds a record to the batch of this step; a nil value is a tombstone.
func (e *env) stage(key, value []byte) {
	e.batch = append(e.batch, coord.KV{Key: key, Value: value})
	e.position++
}

// flush writes what was noted, if anything, on behalf of the groups given.
func (e *env) flush(groups ...*group) {
	if len(e.batch) == 0 {
		return
	}
	e.emit(coord.Batch{TimestampMs: e.wallClock(), ProducerID: -1, ProducerEpoch: -1, Records: e.batch}, groups...)
}

func (e *env) emit(b coord.Batch, groups ...*group) {
	e.token++
	e.out.Add(core.Append{Token: e.token, Batch: b.Encode()})
	e.batch = e.batch[:0]
	for _, g := range groups {
		g.token = e.token
	}
}

// memberID makes an id that nobody has: the client's own name and a random UUID.
func (e *env) memberID(prefix string) string { return prefix + "-" + e.uuid() }

func (e *env) uuid() string {
	var u [16]byte
	binary.BigEndian.PutUint64(u[:8], e.rng.Uint64())
	binary.BigEndian.PutUint64(u[8:], e.rng.Uint64())
	u[6], u[8] = u[6]&0x0f|0x40, u[8]&0x3f|0x80
	h := hex.EncodeToString(u[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// updateSettings takes over what was set for groups, if the metadata has it.
func (e *env) updateSettings(topics coord.Topics) {
	if s, ok := topics.(Settings); ok {
		e.settings = s
	}
}

// catalog is the metadata as the sender of a request saw it, or as it was seen last.
func (e *env) catalog(r coord.Request) coord.Catalog {
	if t, ok := r.Topics.(coord.Catalog); ok {
		e.latest = t
	}
	return e.latest
}

// emptyCatalog is the metadata before the first request has brought any.
type emptyCatalog struct{}

func (emptyCatalog) Name([16]byte) (string, bool)         { return "", false }
func (emptyCatalog) Topic(string) ([16]byte, int32, bool) { return [16]byte{}, 0, false }
func (emptyCatalog) Names() iter.Seq[string]              { return func(func(string) bool) {} }
func (emptyCatalog) Version() uint64                      { return 1 }

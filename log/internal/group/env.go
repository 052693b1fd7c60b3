package group

import (
	"encoding/binary"
	"encoding/hex"
	"iter"
	"math/rand/v2"
	"strings"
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
	timers core.Timers[timerKey]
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

// timerKey identifies a timer of a member, a group or the whole core.
type timerKey struct {
	kind   timerKind
	group  string
	member string
}

type timerKind uint8

const (
	sessionTimer   timerKind = iota // session timeout
	pendingTimer                    // an issued member ID was not used
	rebalanceTimer                  // members did not rejoin in time
	initialTimer                    // initial rebalance delay
	syncTimer                       // members did not send SyncGroup in time
	producerTimer                   // expire idle producers
	expiryTimer                     // expire offsets

	// Consumer groups only.
	revokeTimer     // a member did not revoke partitions in time
	rejoinTimer     // a classic member did not rejoin in time
	memberSyncTimer // a classic member did not send SyncGroup in time
)

// wall returns the current Unix time in milliseconds, for records.
func (e *env) wall() int64 { return e.wallMs + e.now.Milliseconds() }

// reply responds once g's appends are committed, or immediately if g is nil.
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

// flush appends the staged records, if any. Later replies for the groups wait for them.
func (e *env) flush(groups ...*group) {
	if len(e.batch) == 0 {
		return
	}
	e.emit(coord.Batch{TimestampMs: e.wall(), ProducerID: -1, ProducerEpoch: -1, Records: e.batch}, groups...)
}

func (e *env) emit(b coord.Batch, groups ...*group) {
	e.token++
	e.out.Add(core.Append{Token: e.token, Batch: b.Encode()})
	e.batch = e.batch[:0]
	for _, g := range groups {
		g.token = e.token
	}
}

// memberID returns a unique member ID: the prefix and a random UUID.
func (e *env) memberID(prefix string) string {
	const maxPrefixBytes = 1 << 10 // with all of a client's ID, the result might not fit into a string of a record
	return strings.ToValidUTF8(prefix[:min(len(prefix), maxPrefixBytes)], "") + "-" + e.uuid()
}

func (e *env) uuid() string {
	var u [16]byte
	binary.BigEndian.PutUint64(u[:8], e.rng.Uint64())
	binary.BigEndian.PutUint64(u[8:], e.rng.Uint64())
	u[6], u[8] = u[6]&0x0f|0x40, u[8]&0x3f|0x80
	h := hex.EncodeToString(u[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// updateSettings adopts the metadata's per-group configs, if it has any.
func (e *env) updateSettings(topics coord.Topics) {
	if s, ok := topics.(Settings); ok {
		e.settings = s
	}
}

// catalog returns the request's metadata, or else the latest seen.
func (e *env) catalog(r coord.Request) coord.Catalog {
	if t, ok := r.Topics.(coord.Catalog); ok {
		e.latest = t
	}
	return e.latest
}

// emptyCatalog stands in until a request carries metadata.
type emptyCatalog struct{}

func (emptyCatalog) Name([16]byte) (string, bool)         { return "", false }
func (emptyCatalog) Topic(string) ([16]byte, int32, bool) { return [16]byte{}, 0, false }
func (emptyCatalog) Names() iter.Seq[string]              { return func(func(string) bool) {} }
func (emptyCatalog) Version() uint64                      { return 1 }

package txn

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// begin opens a transaction with partition t/0 and returns the stamp of its verification.
func (b *broker) begin(w write) Stamp {
	b.t.Helper()
	if w.Version < 2 {
		add := kmsg.NewPtrAddPartitionsToTxnRequest()
		add.TransactionalID, add.ProducerID, add.ProducerEpoch = w.TransactionalID, w.ProducerID, w.ProducerEpoch
		add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		b.must(add)
	}
	stamp, err := b.verify(w)
	if err != nil {
		b.t.Fatal(err)
	}
	return stamp
}

// TestGuardIgnoresWhatComesLate repeats every earlier verification and marker at every step
// of a producer's transactions, while the coordinator reloads and changes its epoch.
func TestGuardIgnoresWhatComesLate(t *testing.T) {
	for version := int16(1); version <= 2; version++ {
		inBubble(t, func(t *testing.T, b *broker) {
			w := write{TransactionalID: "x", Topic: "t", Version: version}
			w.ProducerID, w.ProducerEpoch = b.init("x")
			var g Guard
			var verified []Stamp
			lateMarkers := func(stamps []Stamp) {
				if i := slices.IndexFunc(stamps, g.End); i >= 0 {
					t.Fatalf("version %d: marker %d ends transaction %d", version, i, len(verified)-1)
				}
			}
			for i := range 8 {
				verified = append(verified, b.begin(w))
				g.Verified("x", w.ProducerEpoch, verified[i])
				lateMarkers(b.stamps)
				if !g.Admits("x", w.ProducerEpoch) || g.Admits("y", w.ProducerEpoch) || g.Admits("x", w.ProducerEpoch+1) {
					t.Fatalf("version %d: guard of transaction %d: %+v", version, i, g)
				}
				if p := b.Partition("x"); i%2 == 1 {
					b.Elected(p, int32(1+i/4), b.logs[p])
				}
				b.end("x", 3+version, w.ProducerID, w.ProducerEpoch, i%2 == 0)
				synctest.Wait()
				for range 2 {
					if !g.End(b.stamps[i]) || g.Idle() {
						t.Fatalf("version %d: after marker %d: %+v", version, i, g)
					}
				}
				lateMarkers(b.stamps[:i])
				g.Ended(b.stamps[i])
				for _, late := range verified {
					if g.Verified("x", w.ProducerEpoch, late); !g.Idle() {
						t.Fatalf("version %d: a late verification reopens transaction %d", version, i)
					}
				}
				w.ProducerEpoch += version - 1
			}
		})
	}
}

// TestDeposedCoordinator: the producer has gone on with a successor. From memory, the old
// coordinator would acknowledge a commit that it knows nothing of, and fence the producer.
func TestDeposedCoordinator(t *testing.T) {
	inBubble(t, func(t *testing.T, b *broker) {
		w := write{TransactionalID: "x", Topic: "t", Version: 1}
		w.ProducerID, w.ProducerEpoch = b.init("x")
		b.begin(w)
		b.end("x", 4, w.ProducerID, w.ProducerEpoch, true)
		synctest.Wait()
		b.logs[b.Partition("x")].Depose()
		if code := b.end("x", 4, w.ProducerID, w.ProducerEpoch, true).ErrorCode; code != kerr.NotCoordinator.Code {
			t.Errorf("EndTxn: error %d", code)
		}
		w.ProducerEpoch++
		if err := b.admit(w); err != kerr.NotCoordinator {
			t.Errorf("verification: %v", err)
		}
	})
}

package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// A producer hung in a transaction, and committed records waited behind it. The lag was 0, and nothing named the cause.
func TestLagCountsRecordsBehindAnOpenTransaction(t *testing.T) {
	const stateless = "pipeline: p\noptions: {workers: %d}\nsources: {s: {topic: in, schema: {v: int64}}}\nsinks: {out: {from: s, topic: out}}"
	const windows = `pipeline: p
options: {workers: %d}
sources: {s: {topic: in, schema: {v: int64}, event_time: {expr: 'from_unix(v, "s")', idle: 1s, on_silence: advance}}}
operators: {o: {from: s, aggregate: {window: {tumbling: 2s}, compute: {n: count()}}}}
sinks: {out: {from: o, topic: out}}`
	for name, file := range map[string]string{"stateless": stateless, "windows": windows} {
		for workers := 1; workers <= 2; workers++ {
			t.Run(fmt.Sprint(name, " on ", workers), func(t *testing.T) {
				inSite(t, func(t *testing.T, s *site) {
					stop := s.startAll(workers, fmt.Sprintf(file, workers))
					overview := func() Overview {
						return s.awaitOverview(Observe("p"), "counters", func(o Overview) bool { return o.Stats != nil })
					}
					producer := func() *client.TxnProducer {
						p := s.client.NewTxnProducer(client.TxnOptions{TransactionalID: "hangs", Timeout: 10 * time.Minute})
						t.Cleanup(func() { _ = p.Close() })
						s.must(p.Init(t.Context()))
						return p
					}
					p := producer()
					write := func(v int) {
						s.must(p.Append("in", 0, 1, nil, fmt.Appendf(nil, `{"v":%d}`, v)))
						s.must(p.Flush(t.Context()))
					}
					time.Sleep(time.Minute)
					for v := range 10 { // one is always open, but none for long
						write(v)
						time.Sleep(2 * time.Second)
						if o := overview(); len(o.Stats.Delays) > 0 && o.Stats.Delays[0].Cause == "transaction" || o.Lag.Time > 5*time.Second {
							t.Fatalf("behind a short transaction the lag is %+v, and the delays are %+v", o.Lag, o.Stats.Delays)
						}
						s.must(p.End(t.Context(), true))
					}

					write(10)
					s.add(11, 12, 13)
					time.Sleep(time.Minute)
					o := overview()
					if o.Lag.Rows != 4 || o.Stats.Lag.Rows != 4 || o.Lag.Time < 50*time.Second {
						t.Errorf("the lag is %+v, and for the workers %+v", o.Lag, o.Stats.Lag)
					}
					if d := o.Stats.Delays; len(d) != 1 || d[0].Cause != "transaction" || d[0].Partition != "in/0" || !strings.Contains(d[0].Fix, "restart it") {
						t.Errorf("the delays are %+v", d)
					}

					p = producer() // the remedy
					time.Sleep(time.Minute)
					if o := overview(); o.Lag.Rows != 0 || o.Stats.Lag.Rows != 0 || len(o.Stats.Delays) > 0 || o.Stats.RowsIn != 13 {
						t.Errorf("after the restart the lag is %+v, with %d rows read and the delays %+v", o.Lag, o.Stats.RowsIn, o.Stats.Delays)
					}

					stop()
					write(14)
					s.add(15)
					if o := s.expectState(StatusStopped); o.Lag.Rows != 2 {
						t.Errorf("without workers the lag is %+v", o.Lag)
					}
				})
			})
		}
	}
}

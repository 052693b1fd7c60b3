package soak

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/conformance/cluster"
)

// lateEndTxn delivers a copy of a commit during the producer's next transaction, once to the same
// coordinator and once to its successor. It must not commit half of that transaction (KAFKA-17754).
func lateEndTxn(tr *trial) {
	const name = "late"
	tr.createOn(name, tr.Nodes())
	cl := tr.Client(tr.patient(kgo.TransactionalID(name), kgo.TransactionTimeout(5*time.Minute), kgo.DefaultProduceTopic(name))...)
	tr.must(cl.BeginTransaction())
	tr.produce(cl, kgo.StringRecord("committed"))
	id, epoch, err := cl.ProducerID(tr.ctx)
	tr.must(err)
	tr.must(cl.EndTransaction(tr.ctx, kgo.TryCommit))
	deliver := func() {
		tr.Await("an answer to the late commit", func() error {
			late := &kmsg.EndTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Commit: true}
			resp, err := late.RequestWith(tr.ctx, tr.Client())
			if err == nil && kerr.IsRetriable(kerr.ErrorForCode(resp.ErrorCode)) {
				return kerr.ErrorForCode(resp.ErrorCode)
			}
			return err
		})
	}
	tr.must(cl.BeginTransaction())
	tr.produce(cl, kgo.StringRecord("aborted 1"))
	deliver()
	tr.killAndRestart("the coordinator", tr.coordinator(name))
	deliver()
	tr.produce(cl, kgo.StringRecord("aborted 2"))
	tr.must(cl.EndTransaction(tr.ctx, kgo.TryAbort))
	tr.expectValues(name, "committed")
}

// coordinatorDies kills a coordinator between its decision and the last marker, which cannot be written
// because that partition's only replica is down. The successor must finish without the client.
func coordinatorDies(tr *trial) {
	const id = "decided"
	coordinator := tr.coordinator(id)
	holder := tr.Others(coordinator)[0]
	tr.createOn("marked", tr.Nodes())
	tr.createOn("unmarked", []*cluster.Node{holder})
	cl := tr.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Minute))
	tr.must(cl.BeginTransaction())
	tr.produce(cl, &kgo.Record{Topic: "marked", Value: []byte(id)}, &kgo.Record{Topic: "unmarked", Value: []byte(id)})
	tr.fault("kill %v", holder)
	holder.Kill()
	tr.AwaitFailover(holder)
	tr.clients.Go(func() { _ = cl.EndTransaction(tr.ctx, kgo.TryCommit) }) // may wait for the markers
	tr.expectValues("marked", id)
	admin := kadm.NewClient(tr.Client())
	tr.Await("the decision", func() error {
		described, err := admin.DescribeTransactions(tr.ctx, id)
		if state := described[id].State; err == nil && state != "PrepareCommit" {
			return fmt.Errorf("the state is %q", state)
		}
		return err
	})
	cl.Close()
	tr.fault("kill the coordinator, %v, and start %v", coordinator, holder)
	coordinator.Kill()
	holder.Start()
	tr.expectValues("unmarked", id)
	coordinator.Start()
}

func (tr *trial) coordinator(transactionalID string) *cluster.Node {
	tr.t.Helper()
	found := kadm.NewClient(tr.Client()).FindTxnCoordinators(tr.ctx, transactionalID)[transactionalID]
	tr.must(found.Err)
	return tr.Node(found.NodeID)
}

//go:build unix

package rig

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/newtopic"
)

const (
	abortedBatchBytes = 900_000
	// longAbort is the number of batches that exceeds the 16 MiB of the largest fetch.
	longAbort = 20
)

// Aborts is a topic as killed workers leave it. It has the settings of a pipeline's topic, and one partition. Its start, its middle and its
// end each have an abort of one batch, one of several, and one of more than a fetch. The last marker lies behind an open transaction.
type Aborts struct {
	// Rows has the offset and the value of each committed record. None has a key.
	Rows []string

	t              testing.TB
	worker, second *kgo.Client
	open           *kgo.Record
}

// WriteAborts creates and fills the topic.
func (n *Node) WriteAborts(t testing.TB, topic string) *Aborts {
	t.Helper()
	Must(t, "topic", "create", topic, "--partitions", "1", "--brokers", n.Brokers,
		"-c", clusterapi.IsolationKey+"="+clusterapi.ReadCommitted, "-c", "max.message.bytes="+strconv.Itoa(newtopic.MaxBatchBytes))
	producer := func(id string) *kgo.Client {
		cl, err := kgo.NewClient(kgo.SeedBrokers(n.Brokers), kgo.DefaultProduceTopic(topic), kgo.TransactionalID(topic+id),
			kgo.TransactionTimeout(10*time.Minute), kgo.ProducerLinger(0))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	a := &Aborts{t: t, worker: producer("-worker"), second: producer("-second")}
	a.abort(longAbort, 1, 3)
	a.commit()
	a.abort(1, longAbort, 3)
	a.commit()
	a.WriteEnd()
	return a
}

// WriteEnd appends the aborts and the open transaction.
func (a *Aborts) WriteEnd() {
	a.abort(3, 1)
	a.writeAborted(longAbort)
	a.must(a.second.BeginTransaction())
	a.open = a.writeRow(a.second, len(a.Rows))
	a.must(a.worker.EndTransaction(a.t.Context(), kgo.TryAbort))
}

// CommitEnd commits the open transaction, which adds a row behind the aborts at the end.
func (a *Aborts) CommitEnd() {
	a.must(a.second.EndTransaction(a.t.Context(), kgo.TryCommit))
	a.Rows = append(a.Rows, fmt.Sprintf("%d %s", a.open.Offset, a.open.Value))
}

func (a *Aborts) commit() {
	a.must(a.worker.BeginTransaction())
	for range 3 {
		r := a.writeRow(a.worker, len(a.Rows))
		a.Rows = append(a.Rows, fmt.Sprintf("%d %s", r.Offset, r.Value))
	}
	a.must(a.worker.EndTransaction(a.t.Context(), kgo.TryCommit))
}

func (a *Aborts) writeRow(producer *kgo.Client, id int) *kgo.Record {
	r := kgo.SliceRecord(fmt.Appendf(nil, `{"id":%d}`, id))
	a.must(producer.ProduceSync(a.t.Context(), r).FirstErr())
	return r
}

// abort writes an aborted transaction for each number of batches.
func (a *Aborts) abort(batches ...int) {
	for _, n := range batches {
		a.writeAborted(n)
		a.must(a.worker.EndTransaction(a.t.Context(), kgo.TryAbort))
	}
}

func (a *Aborts) writeAborted(batches int) {
	value := []byte("aborted")
	if batches == longAbort {
		value = make([]byte, abortedBatchBytes)
		rand.Read(value) // so that compression does not shrink it
	}
	err := a.worker.BeginTransaction()
	for range batches {
		err = errors.Join(err, a.worker.ProduceSync(a.t.Context(), kgo.SliceRecord(value)).FirstErr())
	}
	a.must(err)
}

func (a *Aborts) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

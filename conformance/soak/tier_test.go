package soak

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/rig"
)

var tieredTopics = []string{"exact", "short", "txn", "in"}

// TestTierSoak keeps records on the disks for about two seconds, so that scans and the final reading get
// them from the tier.
func TestTierSoak(t *testing.T) {
	if testing.Short() {
		t.Skip("most of a minute")
	}
	s := startStore(t)
	tr := startTrial(t, cluster.Options{Flags: []string{"--tier", "s3://" + rig.Bucket + "/soak"}}, "")
	tr.fault("switch tiering on, lose answers of the store, and pause a leader during an upload")
	tr.configureTiered("remote.storage.enable=true", "local.retention.ms=500", "segment.ms=1000")
	s.lossy.Store(true)
	n := tr.duringUpload(s, partition{"in", 0}, (*cluster.Node).Pause)
	tr.AwaitFailover(n)
	tr.awaitEviction(partition{"in", 0}) // its successor has uploaded the same offsets
	n.Resume()
	tr.AwaitInSync()
	tr.Await("a lost answer to an upload", func() error { return expect(s.lostUploads.Load() > 0) })
	s.lossy.Store(false)

	tr.fault("kill a leader during an upload, and freeze the store")
	n = tr.duringUpload(s, partition{"txn", 0}, (*cluster.Node).Kill)
	s.Freeze()
	n.Start()
	tr.AwaitInSync()
	tr.awaitWrites("txn-a")

	tr.fault("kill the store, and wipe a node")
	s.Kill()
	n = tr.Others(tr.Nodes()[0], n)[0]
	n.Kill()
	tr.AwaitFailover(n)
	tr.rejoin(n)
	tr.awaitWrites() // groups may need evicted records
	p, _ := tr.View().Newest("in", 0)
	if first := n.FirstSegment(p); first <= 0 {
		t.Errorf("the new replica of %v begins at offset %d, want only the local records", p, first)
	}

	tr.fault("start the store")
	s.Restart()
	tr.awaitEviction(all("in")...)
	tr.configureTiered("local.retention.ms=-2") // leaves records for the comparison of replicas
	tr.finish()
}

func (tr *trial) configureTiered(configs ...string) {
	tr.t.Helper()
	var changes []kadm.AlterConfig
	for _, c := range configs {
		key, value, _ := strings.Cut(c, "=")
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	admin := kadm.NewClient(tr.Client())
	tr.Await("new configs", func() error {
		answers, err := admin.AlterTopicConfigs(tr.ctx, changes, tieredTopics...)
		for _, a := range answers {
			err = errors.Join(err, a.Err)
		}
		return err
	})
}

// duringUpload strikes a partition's leader when the store has its object, but has not yet answered.
func (tr *trial) duringUpload(s *store, in partition, strike func(*cluster.Node)) *cluster.Node {
	tr.t.Helper()
	p, _ := tr.leaders.view.Load().Newest(in.Topic, in.Index)
	d := &delay{keys: regexp.MustCompile(fmt.Sprintf(`/%x-\w+/%d/`, p.TopicID, p.Index)), end: make(chan struct{})}
	defer close(d.end)
	s.delay.Store(d)
	defer s.delay.Store(nil)
	tr.Await(fmt.Sprint("an upload of ", in), func() error { return expect(d.holding.Load()) })
	n := tr.Leader(in.Topic, in.Index)
	strike(n)
	return n
}

// awaitEviction waits until the records that the partitions have now have left their leaders' disks.
func (tr *trial) awaitEviction(partitions ...partition) {
	tr.t.Helper()
	offset := func(in partition, timestamp int64) (int64, error) {
		p, _ := tr.leaders.view.Load().Newest(in.Topic, in.Index)
		return tr.ListOffset(p, timestamp)
	}
	ends := map[partition]int64{}
	for _, in := range partitions {
		tr.Await(fmt.Sprint("the end of ", in), func() (err error) {
			ends[in], err = offset(in, cluster.Latest)
			return err
		})
	}
	for in, end := range ends {
		tr.Await(fmt.Sprintf("the eviction of %v up to offset %d", in, end), func() error {
			start, err := offset(in, cluster.EarliestLocal)
			return errors.Join(err, expect(start >= end))
		})
	}
}

func expect(happened bool) error {
	if !happened {
		return errors.New("it has not happened")
	}
	return nil
}

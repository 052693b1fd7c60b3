package soak

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/conformance/cluster"
)

// sharedPartition is the partition whose leader the faults strike.
var sharedPartition = partition{"in", 0}

// strikeShares moves, kills, pauses and cuts off a shared partition's leader and the group's coordinator, each
// while the other is on a healthy node.
func strikeShares(tr *trial) {
	state := tr.shareState()
	for _, c := range []struct {
		role           string
		struck, spared partition
	}{{"the shared partition's leader", sharedPartition, state}, {"the share coordinator", state, sharedPartition}} {
		for _, strike := range []func(string, *cluster.Node){tr.killAndRestart, tr.pauseAndResume, tr.isolate} {
			n := tr.Others(tr.Leader(c.spared.Topic, c.spared.Index))[0]
			tr.move(c.struck, n)
			tr.awaitAcknowledgement()
			strike(c.role, n)
			tr.AwaitInSync()
		}
	}
}

// pauseAndResume wakes a node when the share group has gone on without it.
func (tr *trial) pauseAndResume(role string, n *cluster.Node) {
	tr.t.Helper()
	tr.fault("pause %s, %v", role, n)
	n.Pause()
	tr.AwaitFailover(n)
	tr.awaitAcknowledgement()
	n.Resume()
	tr.AwaitInSync()
}

// awaitAcknowledgement waits until a new acknowledgement succeeds in sharedPartition.
func (tr *trial) awaitAcknowledgement() {
	tr.t.Helper()
	since, next := tr.h.now(), len(tr.events())
	tr.Await(fmt.Sprint("an acknowledgement in ", sharedPartition), func() error {
		return expect(slices.ContainsFunc(tr.events()[next:], func(e event) bool {
			return e.Begin > since && e.Share.acknowledged() && e.Share.In == sharedPartition
		}))
	})
}

// shareState returns the partition whose leader is the share group's coordinator.
func (tr *trial) shareState() partition {
	const offsets = "__consumer_offsets"
	var hash, count int32
	for _, c := range shareGroup {
		hash = 31*hash + c
	}
	tr.Await("the share coordinator to lead the partition that Kafka would choose", func() error {
		v := tr.View()
		for _, p := range v.Partitions {
			if p.Topic == offsets {
				count = max(count, p.Index+1)
			}
		}
		p, known := v.Newest(offsets, hash%max(count, 1))
		found := kadm.NewClient(tr.Client()).FindGroupCoordinators(tr.ctx, shareGroup)[shareGroup]
		return errors.Join(found.Err, expect(known && found.NodeID == p.Leader))
	})
	return partition{offsets, hash % count}
}

// move makes a node the leader of a partition, while the former leader keeps running.
func (tr *trial) move(p partition, to *cluster.Node) {
	tr.t.Helper()
	tr.fault("move %v to %v", p, to)
	replicas := []int32{to.ID()}
	for _, n := range tr.Others(to) {
		replicas = append(replicas, n.ID())
	}
	admin := kadm.NewClient(tr.Client())
	tr.Await(fmt.Sprintf("%v to lead %v", to, p), func() error {
		assigned, err1 := admin.AlterPartitionAssignments(tr.ctx, kadm.AlterPartitionAssignmentsReq{p.Topic: {p.Index: replicas}})
		_, err2 := admin.ElectLeaders(tr.ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{p.Topic: {p.Index: {}}})
		return errors.Join(err1, assigned.Error(), err2, expect(tr.Leader(p.Topic, p.Index) == to))
	})
}

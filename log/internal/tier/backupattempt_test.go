package tier

import (
	"context"
	"slices"
	"testing"

	"github.com/millrace/millrace/log/internal/meta"
)

// scriptedCluster has one node, which leads clicks in epoch 8. The image changes when it gets a step.
type scriptedCluster struct {
	Cluster
	image, next *meta.Image
	changeAt    BackupStep
	steps       []BackupStep
}

func (*scriptedCluster) Barrier(context.Context) error { return nil }

func (c *scriptedCluster) Call(_ context.Context, _ int32, req BackupRequest) (BackupResponse, error) {
	c.steps = append(c.steps, req.Step)
	if req.Step == c.changeAt {
		c.image = c.next
	}
	return BackupResponse{Ranges: map[meta.PartitionRef]LogRange{clicks: {0, 5, 8}}}, nil
}

func TestCutNeedsEveryPartitionInTheImagesEpoch(t *testing.T) {
	replicas := []meta.Replica{{NodeID: 1}, {NodeID: 2}}
	for name, change := range map[string]*meta.Partition{
		"a new epoch":     {Topic: clicks.Topic, Replicas: replicas, ISR: []int32{1}, Leader: 1, LeaderEpoch: 9, Epoch: 1},
		"a new leader":    {Topic: clicks.Topic, Replicas: replicas, ISR: []int32{2}, Leader: 2, LeaderEpoch: 9, Epoch: 1},
		"a new partition": {Topic: clicks.Topic, Index: 1, Replicas: replicas, ISR: []int32{1}, Leader: 1},
	} {
		for changeAt, last := range map[BackupStep]BackupStep{stepPause: stepAbandon, stepResume: stepFinish} {
			before := exampleManifest(t).Image
			c := &scriptedCluster{image: before, next: exampleManifest(t, change).Image, changeAt: changeAt}
			m, err := New(Options{Cluster: c, Image: func() *meta.Image { return c.image }}).attemptBackup(t.Context(), 1, nil)
			succeeded := err == nil && m.Image == before
			if succeeded != (last == stepFinish) || !slices.Equal(c.steps, []BackupStep{stepCatchUp, stepPin, stepPause, stepResume, last}) {
				t.Errorf("%s at step %d: steps %v, error %v", name, changeAt, c.steps, err)
			}
		}
	}
}

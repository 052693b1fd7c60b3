package log

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/record"
)

// markerWriter writes transaction markers to local partitions. The markers of one call are
// written concurrently, so that they share a sync.
type markerWriter struct {
	replicas *replica.Manager
	groups   *group.Coordinator
}

var _ coord.MarkerWriter = (*markerWriter)(nil)

// WriteMarkers implements coord.MarkerWriter.
func (w *markerWriter) WriteMarkers(ctx context.Context, markers []coord.Marker) []error {
	errs := make([]error, len(markers))
	done := make(chan struct{}, len(markers))
	for i, m := range markers {
		finish := func(err error) {
			errs[i] = err
			done <- struct{}{}
		}
		if m.Topic == topicname.ConsumerOffsets {
			go func() { finish(w.groups.WriteMarker(ctx, m)) }()
			continue
		}
		w.write(m, finish)
	}
	for range markers {
		<-done // a closing partition fails its pending appends
	}
	return errs
}

// write appends a marker to a data partition.
func (w *markerWriter) write(m coord.Marker, finish func(error)) {
	p, err := w.replicas.PartitionByName(m.Topic, m.Partition)
	if err != nil {
		finish(markerOutcome(m, err))
		return
	}
	control := record.Control{Marker: record.Abort, CoordinatorEpoch: m.CoordinatorEpoch}
	if m.Commit {
		control.Marker = record.Commit
	}
	batch := record.ControlBatch(control, m.ProducerID, m.ProducerEpoch, time.Now().UnixMilli())
	p.Enqueue(batch, replica.AppendOptions{Origin: replica.FromCoordinator, Acks: replica.AcksAll, LeaderEpoch: -1},
		func(_ replica.Result, err error) { finish(markerOutcome(m, err)) })
}

// markerOutcome maps final errors to coord's sentinels; the coordinator retries others.
func markerOutcome(m coord.Marker, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		return coord.ErrNoPartition
	case errors.Is(err, kerr.InvalidProducerEpoch):
		return coord.ErrMarkerFenced
	}
	return fmt.Errorf("write a transaction marker to %s/%d: %w", m.Topic, m.Partition, err)
}

package route

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/txn"
)

// maxMarkerRequests limits the requests in flight to one node. Beyond it, the markers of
// different transactions share a request and so wait for each other's partitions.
const maxMarkerRequests = 16

// Markers takes a coordinator's markers to the leaders of their partitions. It is safe for
// concurrent use.
//
//  1. Every node has a queue of its own, so a dead one holds up no other.
//  2. Only the coordinator's metadata decides that a partition is deleted and needs no
//     marker. It knows every topic of its transactions (see Gate); a leader's may be older.
type Markers struct {
	gate *Gate

	mu     sync.Mutex
	queues map[int32]*markerQueue
}

// markerQueue has no goroutine: whoever gets a slot sends all that is waiting.
type markerQueue struct {
	slots   chan struct{}
	waiting []*delivery // guarded by Markers.mu
}

// delivery holds one transaction's markers for one node.
type delivery struct {
	markers   []marker
	positions []int // of the markers in the transaction
	results   chan []error
}

// NewMarkers returns the Markers of the node that has gate.
func NewMarkers(gate *Gate) *Markers {
	return &Markers{gate: gate, queues: map[int32]*markerQueue{}}
}

// WriteMarkers implements txn.MarkerWriter.
func (w *Markers) WriteMarkers(ctx context.Context, m txn.Markers) []error {
	im := w.gate.view.image()
	errs := make([]error, len(m.Partitions))
	byNode := map[int32]*delivery{}
	for i, tp := range m.Partitions {
		switch p := partition(im, tp.Topic, tp.Partition); {
		case p == nil:
			errs[i] = coord.ErrNoPartition
		case p.Leader < 0:
			errs[i] = kerr.LeaderNotAvailable
		default:
			d := byNode[p.Leader]
			if d == nil {
				d = &delivery{results: make(chan []error, 1)}
				byNode[p.Leader] = d
			}
			d.markers = append(d.markers, marker{Leadership{p.Topic, p.Index, p.LeaderEpoch}, m.Stamp, m.ProducerID, m.ProducerEpoch, m.Version, m.Commit})
			d.positions = append(d.positions, i)
		}
	}
	var sending sync.WaitGroup
	for node, d := range byNode {
		sending.Go(func() {
			for i, err := range w.deliver(ctx, node, d) {
				if errors.Is(err, kerr.InvalidProducerEpoch) {
					err = coord.ErrMarkerFenced
				}
				errs[d.positions[i]] = err
			}
		})
	}
	sending.Wait()
	return errs
}

func (w *Markers) deliver(ctx context.Context, node int32, d *delivery) []error {
	if node == w.gate.view.opts.NodeID {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return w.gate.writeMarkers(ctx, d.markers)
	}
	q := w.enqueue(node, d)
	select {
	case errs := <-d.results:
		return errs
	case q.slots <- struct{}{}:
		w.flush(ctx, node, q)
		<-q.slots
		return <-d.results
	}
}

func (w *Markers) enqueue(node int32, d *delivery) *markerQueue {
	w.mu.Lock()
	defer w.mu.Unlock()
	q := w.queues[node]
	if q == nil {
		q = &markerQueue{slots: make(chan struct{}, maxMarkerRequests)}
		w.queues[node] = q
	}
	q.waiting = append(q.waiting, d)
	return q
}

// flush sends the waiting deliveries in one request and hands out the results.
func (w *Markers) flush(ctx context.Context, node int32, q *markerQueue) {
	w.mu.Lock()
	deliveries := q.waiting
	q.waiting = nil
	w.mu.Unlock()
	if len(deliveries) == 0 {
		return
	}
	var markers []marker
	for _, d := range deliveries {
		markers = append(markers, d.markers...)
	}
	codes, err := w.send(ctx, node, markers)
	errs := slices.Repeat([]error{err}, len(markers))
	if err == nil {
		for i, code := range codes {
			errs[i] = kerr.ErrorForCode(code)
		}
	}
	for _, d := range deliveries {
		d.results <- errs[:len(d.markers)]
		errs = errs[len(d.markers):]
	}
}

func (w *Markers) send(ctx context.Context, node int32, markers []marker) ([]int16, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	view := w.gate.view
	response, err := view.call(ctx, node, methodMarkers, encode(view.image().Index(), markers))
	if err != nil {
		return nil, err
	}
	_, codes, err := decodeCodes[struct{}](response, len(markers))
	return codes, err
}

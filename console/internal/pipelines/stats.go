package pipelines

import (
	"math"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// Pipeline is the JSON of a pipeline's state. What is unknown is absent.
type Pipeline struct {
	Name        string        `json:"name"`
	Description string        `json:"description,omitempty"`
	Local       bool          `json:"local"`
	Run         int64         `json:"run"`
	State       engine.Status `json:"state"`
	Error       string        `json:"error,omitempty"`
	Restore     *progress     `json:"restore,omitempty"` // in offsets of the changelog
	Started     time.Time     `json:"started,omitzero"`
	Ended       time.Time     `json:"ended,omitzero"`
	RowsIn      *int64        `json:"rows_in,omitempty"`
	RowsOut     *int64        `json:"rows_out,omitempty"`
	RateIn      *float64      `json:"rows_in_per_second,omitempty"`
	RateOut     *float64      `json:"rows_out_per_second,omitempty"`
	LagRows     *int64        `json:"lag_rows,omitempty"`
	LagSeconds  *float64      `json:"lag_seconds,omitempty"`
	Watermark   time.Time     `json:"watermark,omitzero"`
	Epoch       uint64        `json:"epoch"`
	LastCommit  time.Time     `json:"last_commit,omitzero"`
	Late        *int64        `json:"late,omitempty"`
	Errors      *int64        `json:"errors,omitempty"`
	History     []point       `json:"history"`
	Nodes       []nodeStats   `json:"nodes,omitempty"`
	Edges       []edgeStats   `json:"edges,omitempty"`
}

// progress is how far a restore or a snapshot has come.
type progress struct {
	Done  int64 `json:"done"`
	Total int64 `json:"total"`
}

type point struct {
	Time    time.Time `json:"time"`
	In      float64   `json:"in"`
	Out     float64   `json:"out"`
	LagRows *int64    `json:"lag_rows,omitempty"`
}

type nodeStats struct {
	ID          string    `json:"id"`
	RowsIn      int64     `json:"rows_in"`
	RowsOut     int64     `json:"rows_out"`
	RateIn      float64   `json:"rows_in_per_second"`
	RateOut     float64   `json:"rows_out_per_second"`
	Late        int64     `json:"late"`
	Errors      int64     `json:"errors"`
	Busy        float64   `json:"busy"`
	Waiting     float64   `json:"waiting"`
	Watermark   time.Time `json:"watermark,omitzero"`
	LastError   string    `json:"last_error,omitempty"`
	Outage      string    `json:"outage,omitempty"`
	Backlog     *int64    `json:"backlog_bytes,omitempty"`
	Snapshot    *progress `json:"snapshot,omitempty"` // in rows
	*StateStats           // of a keyed operator
}

// StateStats is the JSON of an operator's state.
type StateStats struct {
	Bytes          int64   `json:"state_bytes"`
	Keys           int64   `json:"state_keys"`
	DiskBytes      int64   `json:"state_disk_bytes"`
	KeysOnDisk     int64   `json:"state_keys_on_disk"`
	Misses         int64   `json:"state_misses"`
	MissRate       float64 `json:"state_misses_per_second"`
	Evictions      int64   `json:"state_evictions"`
	StalledSeconds float64 `json:"state_stalled_seconds"`
}

type edgeStats struct {
	ID   string  `json:"id"`
	Rows int64   `json:"rows"`
	Rate float64 `json:"rows_per_second"`
}

// reading is the engine's counters at one moment.
type reading struct {
	engine.Stats
	at time.Time
}

// rowsRead counts the sources' rows, committed or not.
func (r *reading) rowsRead() (rows int64) {
	for _, n := range r.Nodes {
		if n.Kind == dsl.Source {
			rows += n.In
		}
	}
	return rows
}

// interval turns two readings into rates.
type interval struct{ from, to *reading }

func (v interval) rate(rows int64) float64 {
	return ratio(float64(rows), v.to.at.Sub(v.from.at).Seconds())
}

func (v interval) point() point {
	p := point{Time: jsonTime(v.to.at), In: v.rate(v.to.rowsRead() - v.from.rowsRead()), Out: v.rate(v.to.RowsOut - v.from.RowsOut)}
	if v.to.Lag.Known {
		p.LagRows = new(v.to.Lag.Rows)
	}
	return p
}

func (v interval) nodes(g *dsl.Graph) []nodeStats {
	all := make([]nodeStats, len(g.Nodes))
	for i, n := range g.Nodes {
		was, now := v.from.Nodes[i], v.to.Nodes[i]
		busy, waiting := max(0, now.Busy-was.Busy), max(0, now.Backpressured-was.Backpressured)
		total := (busy + waiting + max(0, now.Idle-was.Idle)).Seconds()
		all[i] = nodeStats{
			ID: nodeID(n), RowsIn: now.In, RowsOut: now.Out, RateIn: v.rate(now.In - was.In), RateOut: v.rate(now.Out - was.Out),
			Late: now.Late, Errors: now.Errors, Busy: ratio(busy.Seconds(), total), Waiting: ratio(waiting.Seconds(), total),
			Watermark: jsonTime(now.Watermark), LastError: g.Hide(now.LastError), Outage: now.Remote.Outage,
		}
		if now.Remote.Reported && now.Remote.BacklogBytes >= 0 {
			all[i].Backlog = new(now.Remote.BacklogBytes)
		}
		if now.Remote.SnapshotTotal > 0 {
			all[i].Snapshot = &progress{now.Remote.SnapshotRows, now.Remote.SnapshotTotal}
		}
		if n.Kind == dsl.Operator && n.Op.Key != nil {
			all[i].StateStats = &StateStats{
				Bytes: now.StateBytes, Keys: now.StateKeys, DiskBytes: now.StateDiskBytes, KeysOnDisk: now.StateKeysOnDisk,
				Misses: now.StateMisses, MissRate: v.rate(now.StateMisses - was.StateMisses),
				Evictions: now.StateEvictions, StalledSeconds: now.StateStalled.Seconds(),
			}
		}
	}
	return all
}

func (v interval) edges(edges []edge) []edgeStats {
	byPort := map[dsl.Edge]edgeStats{}
	for i, now := range v.to.Edges {
		byPort[now.Edge] = edgeStats{Rows: now.Rows, Rate: v.rate(now.Rows - v.from.Edges[i].Rows)}
	}
	all := make([]edgeStats, len(edges))
	for i, e := range edges {
		all[i] = byPort[e.port]
		all[i].ID = e.ID
	}
	return all
}

// ratio returns a/b to three decimals, or 0 unless both are positive.
func ratio(a, b float64) float64 {
	if a <= 0 || b <= 0 {
		return 0
	}
	return math.Round(a/b*1000) / 1000
}

// jsonTime returns t in UTC to the millisecond, or zero if RFC 3339 cannot write its year.
func jsonTime(t time.Time) time.Time {
	if t = t.UTC(); t.Year() < 1 || t.Year() > 9999 {
		return time.Time{}
	}
	return t.Truncate(time.Millisecond)
}

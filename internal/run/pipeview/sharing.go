package pipeview

import (
	"cmp"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/net/httpguard"
)

// Sharing is the JSON of how workers share a pipeline; see engine.Overview.
type Sharing struct {
	Workers []Worker `json:"workers,omitempty"`
	Shards  []Shard  `json:"shards,omitempty"`
	Waiting *Waiting `json:"waiting,omitempty"`
	// MixedBuilds names the builds and their workers, if the version that runs has several.
	MixedBuilds string `json:"mixed_builds,omitempty"`
}

// Worker is the JSON of an engine.WorkerOverview.
type Worker struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
	Console string `json:"console,omitempty"` // has passed through Origin
	Shards  []int  `json:"shards,omitempty"`
	Why     string `json:"standby_reason,omitempty"`

	State engine.Status `json:"state,omitempty"`
	Host  string        `json:"host,omitempty"`
	Build string        `json:"build,omitempty"`
}

// Shard is the JSON of an engine.ShardOverview.
type Shard struct {
	Shard           int       `json:"shard"`
	Worker          string    `json:"worker,omitempty"`
	Standbys        []string  `json:"standbys,omitempty"`
	StatePartitions int       `json:"state_partitions,omitempty"`
	InputPartitions int       `json:"input_partitions"`
	Epoch           uint64    `json:"epoch"`
	LastCommit      time.Time `json:"last_commit,omitzero"`
	Draining        bool      `json:"draining,omitempty"`
	RowsIn          *int64    `json:"rows_in,omitempty"`
	LagRows         *int64    `json:"lag_rows,omitempty"`
	LagSeconds      *float64  `json:"lag_seconds,omitempty"`
	Watermark       time.Time `json:"watermark,omitzero"`
}

// Waiting names the shards that hold up the others.
type Waiting struct {
	Shards  []int   `json:"for_shards"`
	Seconds float64 `json:"seconds"`
}

// SharingOf returns the workers and shards of an overview.
func SharingOf(o engine.Overview) (s Sharing) {
	for _, w := range o.Workers {
		s.Workers = append(s.Workers, Worker{w.Name, w.Version, Base(w.Console), w.Shards, w.Why, w.Status, w.Host, w.Build})
	}
	s.MixedBuilds = mixedBuilds(o)
	for k, from := range o.Shards {
		shard := Shard{
			Shard: k, Worker: from.Worker, Standbys: from.Standbys, StatePartitions: from.StatePartitions, InputPartitions: from.InputPartitions,
			Epoch: from.Epoch, LastCommit: Time(from.LastCommit), Draining: from.Draining, Watermark: Time(from.Watermark),
		}
		shard.LagRows, shard.LagSeconds = lagOf(from.Lag)
		if len(o.Shards) > 1 {
			shard.RowsIn = &from.Rows
		}
		s.Shards = append(s.Shards, shard)
	}
	if len(o.Awaited) > 0 {
		s.Waiting = &Waiting{o.Awaited, o.Waited.Round(100 * time.Millisecond).Seconds()}
	}
	return s
}

// mixedBuilds includes the standbys, which can get a shard at any time.
func mixedBuilds(o engine.Overview) string {
	workers := map[string][]string{}
	for _, w := range o.Workers {
		if w.Version == o.Version && w.Status != "" {
			workers[w.Build] = append(workers[w.Build], w.Name)
		}
	}
	if len(workers) < 2 {
		return ""
	}
	var each []string
	for _, build := range slices.Sorted(maps.Keys(workers)) {
		each = append(each, cmp.Or(build, "an unknown one")+" on "+strings.Join(workers[build], ", "))
	}
	return "different builds share the pipeline: " + strings.Join(each, "; ") + ". Until all workers run one, a row's result can depend on its worker"
}

// Origin returns a console's address as scheme and host, or "" if no console can have it. Any member of a
// pipeline's group can claim any address, and it ends up in links and redirects.
func Origin(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" {
		return ""
	}
	origin := u.Scheme + "://" + u.Host
	if address != origin && address != origin+"/" || u.Scheme != "https" && (u.Scheme != "http" || !httpguard.Local(u.Hostname())) {
		return ""
	}
	return origin
}

// mountPath matches the path under which a program can serve a console. It has no escape and no dot segment.
var mountPath = regexp.MustCompile(`^(/[\w~-][\w.~-]*)*$`)

// Base is Origin for a console that may be served under a path, which the result keeps.
func Base(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	origin, path := Origin(strings.TrimSuffix(address, u.Path)), strings.TrimSuffix(u.Path, "/")
	if origin == "" || !mountPath.MatchString(path) {
		return ""
	}
	return origin + path
}

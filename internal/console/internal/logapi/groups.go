package logapi

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
)

// plan is the preview of a reset. The caller sends it back to apply it, so "end" or "an hour
// ago" cannot come to mean other offsets than the caller saw.
type plan struct {
	Moves []logview.Move `json:"moves"`
	Time  time.Time      `json:"time,omitzero"` // what the target was understood as, if it is a time
}

// groupName prefers the parameter name, since no URL's path can hold the names "." and "..".
func groupName(r *api.Request) string { return cmp.Or(r.URL.Query().Get("name"), r.PathValue("group")) }

func listGroups(r *api.Request, v *logview.View) (any, error) {
	groups := v.Groups(r.Context(), r.URL.Query().Get("topic"))
	return object{"groups": groups, "missing": v.Missing()}, nil
}

func getGroup(r *api.Request, v *logview.View) (any, error) {
	g, err := v.Group(r.Context(), groupName(r))
	if errors.Is(err, logview.ErrNoGroup) {
		return nil, api.Errorf(http.StatusNotFound, "group %.200s does not exist", groupName(r))
	}
	return struct {
		logview.Group
		Pipeline bool     `json:"pipeline"`
		Missing  []string `json:"missing"`
	}{g, v.IsPipeline(g.Group), v.Missing()}, err
}

func previewReset(r *api.Request, v *logview.View) (any, error) {
	to, err := parseTarget(r, "to")
	if err != nil {
		return nil, err
	}
	reset := logview.Reset{Group: groupName(r), To: to}
	if params := r.URL.Query(); params.Get("topic") != "" {
		if reset.Partitions, err = selectPartitions(r, v, params.Get("topic")); err != nil {
			return nil, err
		}
	} else if params.Get("partition") != "" {
		return nil, badRequest("a partition needs its topic: name one")
	}
	moves, err := v.Plan(r.Context(), reset)
	if err == nil {
		err = v.Verify(r.Context(), reset.Group, moves) // to refuse now what would be refused later
	}
	if err != nil {
		return nil, resetError(err)
	}
	v.Measure(r.Context(), moves)
	return plan{moves, to.Time()}, nil
}

func applyReset(r *api.Request, v *logview.View) (any, error) {
	moves, err := decodeMoves(r)
	if err != nil {
		return nil, err
	}
	group := groupName(r)
	if err := v.Verify(r.Context(), group, moves); err != nil {
		return nil, resetError(err)
	}
	failed, err := v.Commit(r.Context(), group, moves)
	for _, m := range moves {
		if m.Error != "" {
			return nil, api.Errorf(http.StatusConflict, "the coordinator refused %d of %d offsets, first %s/%d (%s); preview the reset again",
				failed, len(moves), m.Topic, m.Partition, m.Error)
		}
	}
	return plan{Moves: moves}, err
}

// decodeMoves reads a plan. A forgotten field must not rewind a group to offset 0.
func decodeMoves(r *api.Request) ([]logview.Move, error) {
	var body struct {
		Moves []struct {
			Topic      string
			Partition  *int32
			Prior, New *int64
			Effect     *logview.Effect // only for the reader, as is Time
		}
		Time time.Time
	}
	if err := r.Decode(&body); err != nil {
		return nil, err
	}
	if len(body.Moves) == 0 {
		return nil, badRequest("the body has no moves: send the preview that GET returns")
	}
	var moves []logview.Move
	seen := map[client.TopicPartition]bool{}
	for i, m := range body.Moves {
		if m.Topic == "" || m.Partition == nil || m.New == nil {
			return nil, badRequest("move %d needs topic, partition and new", i+1)
		}
		tp := client.TopicPartition{Topic: m.Topic, Partition: *m.Partition}
		if seen[tp] {
			return nil, badRequest("move %d repeats %.300s", i+1, tp)
		}
		seen[tp] = true
		moves = append(moves, logview.Move{Topic: m.Topic, Partition: tp.Partition, Prior: m.Prior, New: *m.New})
	}
	return moves, nil
}

func resetError(err error) error {
	switch {
	case errors.Is(err, logview.ErrActive), errors.Is(err, logview.ErrSplits):
		return api.Errorf(http.StatusConflict, "%v", err)
	case errors.Is(err, logview.ErrNoOffsets):
		return api.Errorf(http.StatusConflict, "%v: name a topic", err)
	case errors.Is(err, logview.ErrStale):
		return api.Errorf(http.StatusConflict, "%v; nothing was changed, so preview the reset again", err)
	}
	return err
}

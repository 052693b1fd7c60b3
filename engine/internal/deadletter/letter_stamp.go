package deadletter

import (
	"context"
	"encoding/hex"
	"encoding/json"

	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

// stampHeader is the header of a dead letter that holds its Stamp, as JSON.
const stampHeader = "millrace-failed-in"

// Stamp identifies the pipeline, version and epoch that have written a dead letter. Several pipelines can share a
// dead-letter topic.
type Stamp struct {
	Pipeline string `json:"pipeline"`
	// ID distinguishes the pipeline from a deleted pipeline of the same name. It is empty if topics have no IDs.
	ID      string `json:"id,omitempty"`
	Version string `json:"version"`
	Epoch   uint64 `json:"epoch"`
}

// NewStamp returns the stamp of a version of a pipeline, without an epoch.
func NewStamp(ctx context.Context, c *client.Client, p *plan.Plan, version string) (Stamp, error) {
	s := Stamp{Pipeline: p.Graph.Name, Version: version}
	t, err := c.DescribeTopic(ctx, p.SplitsTopic())
	if err == nil && t.ID != [16]byte{} {
		s.ID = hex.EncodeToString(t.ID[:8])
	}
	return s, err
}

// Header returns the header of the letters of an epoch.
func (s Stamp) Header(epoch uint64) client.Header {
	s.Epoch = epoch
	value, _ := json.Marshal(s) // cannot fail: the stamp holds only strings and a number
	return client.Header{Key: []byte(stampHeader), Value: value}
}

// SamePipeline reports whether two stamps are of one pipeline.
func (s Stamp) SamePipeline(other Stamp) bool {
	return s.Pipeline == other.Pipeline && (s.ID == other.ID || s.ID == "" || other.ID == "")
}

// stampOf returns a letter's stamp, or the zero Stamp if it has none.
func stampOf(r *record.Record) (s Stamp) {
	for headers := r.Headers(); headers.Next(); {
		if string(headers.Key) == stampHeader && json.Unmarshal(headers.Value, &s) != nil {
			s = Stamp{}
		}
	}
	return s
}

package outputs

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// LossesKey, followed by a worker's name, is the key of that worker's losses in the status topic.
const LossesKey = "losses/"

// lateLoss is the part of a worker's loss that concerns queries. Only a loss of late rows names sinks.
type lateLoss struct {
	Sinks string    `json:"sinks"` // separated by spaces
	Last  time.Time `json:"last"`
}

// LastLate returns when a row was last late on its way to a sink, or the zero time.
func (o *Outputs) LastLate(sink string) (last time.Time) {
	for _, losses := range o.late {
		for _, l := range losses {
			if l.Last.After(last) && slices.Contains(strings.Fields(l.Sinks), sink) {
				last = l.Last
			}
		}
	}
	return last
}

// visitLosses applies a record of the status topic, if it holds a worker's losses.
func (r *Reader) visitLosses(key string, value []byte) {
	if !strings.HasPrefix(key, LossesKey) {
		return
	}
	delete(r.late, key)
	var losses []lateLoss
	if json.Unmarshal(value, &losses) == nil {
		r.late[key] = losses
	}
}

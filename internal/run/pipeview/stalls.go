package pipeview

import (
	"fmt"

	"github.com/millrace/millrace/engine"
)

// EmptyTopic is the JSON of an engine.EmptyTopic.
type EmptyTopic struct {
	Source string `json:"source"`
	Topic  string `json:"topic"`
	Text   string `json:"text"` // with both, and the remedy
}

func emptyTopicsOf(topics []engine.EmptyTopic) (all []EmptyTopic) {
	for _, t := range topics {
		text := fmt.Sprintf("source %s reads topic %s, which has never had a record; a run creates a missing topic, "+
			"so compare the name with `millrace topic list`, or start the topic's producer", t.Source, t.Topic)
		all = append(all, EmptyTopic{t.Source, t.Topic, text})
	}
	return all
}

// Stalls returns the delays that are a problem.
func (p Pipeline) Stalls() (all []Delay) {
	for _, d := range p.Delays {
		if d.Stalled {
			all = append(all, d)
		}
	}
	return all
}

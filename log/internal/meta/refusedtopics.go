package meta

import (
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// refusalMemory outlasts a producer's retries, which end after two minutes by default.
	refusalMemory = 5 * time.Minute
	maxRefusals   = 1 << 12
)

// refusedTopics holds when the creation of each topic was last refused. It is not replicated.
//
// A client that ignores the refusal and produces would get the topic with default partitions and retention,
// and lose records by them. So such a name is not created automatically for a while.
type refusedTopics map[string]time.Duration

// note records the outcome of a request to create a topic.
func (r refusedTopics) note(name string, err error, now time.Duration) {
	if err == nil || errors.Is(err, kerr.TopicAlreadyExists) || errors.Is(err, kerr.InvalidTopicException) {
		delete(r, name)
		return
	}
	r.add(name, now)
}

func (r refusedTopics) add(name string, now time.Duration) {
	if len(r) == maxRefusals {
		maps.DeleteFunc(r, func(name string, _ time.Duration) bool { return !r.has(name, now) })
	}
	if len(r) < maxRefusals {
		r[name] = now
	}
}

func (r refusedTopics) has(name string, now time.Duration) bool {
	at, ok := r[name]
	return ok && now-at < refusalMemory
}

package clusterapi

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/text/bytesize"
)

// FillingDisk is a node's warning that its disk needs attention before it is full.
type FillingDisk struct {
	FreeBytes int64 `json:"free_bytes"`
	// FullInMs estimates the time that is left; 0 if the node's records do not grow that fast.
	FullInMs int64 `json:"full_in_ms,omitempty"`
	// Largest has the topics that take the most of this disk, the largest first.
	Largest []TopicSize `json:"largest,omitempty"`
}

// TopicSize is the size of a topic's replicas on one node.
type TopicSize struct {
	Topic string `json:"topic"`
	Bytes int64  `json:"bytes"`
}

// Restricted returns a copy without the topics that are not visible. It accepts a nil receiver.
func (d *FillingDisk) Restricted(visible func(topic string) bool) *FillingDisk {
	if d == nil {
		return nil
	}
	shown := *d
	shown.Largest = slices.DeleteFunc(slices.Clone(d.Largest), func(t TopicSize) bool { return !visible(t.Topic) })
	return &shown
}

// String says how bad it is, and after a colon, what to do.
func (d *FillingDisk) String() string {
	text := "its disk has only " + bytesize.Format(d.FreeBytes) + " free"
	if d.FullInMs > 0 {
		text = "its disk will be full in about " + roughly(time.Duration(d.FullInMs)*time.Millisecond)
	}
	example, sizes := "TOPIC", []string{}
	for _, t := range d.Largest {
		sizes = append(sizes, fmt.Sprintf("%s (%s)", t.Topic, bytesize.Format(t.Bytes)))
	}
	text += ": "
	if len(sizes) > 0 {
		example, text = d.Largest[0].Topic, text+"the largest topics are "+strings.Join(sizes, ", ")+"; "
	}
	return text + "grow the disk, or let old records expire, as with `millrace config set topic/" + example + " retention.ms=604800000` for a week"
}

func roughly(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", d/time.Minute)
	}
	return "a minute"
}

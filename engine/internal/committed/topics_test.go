package committed

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
)

// list lists the first partition of the topic "in", whose ID begins with a byte.
func (e *epochs) list(id byte) error {
	return e.last.Topics.AddSplits(e.source, []connectors.Split{{ID: "in/0", Incarnation: [16]byte{id}}})
}

func TestARecreatedTopicIsRefused(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.must(e.list(1))
	e.commit(1)
	e.equal("the recorded ID", e.recorded().Epoch.TopicIDs["in"], "01000000000000000000000000000000")
	e.must(e.list(1))
	e.must(e.list(0)) // a cluster without topic IDs
	clear(e.last.Topics.splits)
	e.equal("refused", errors.Is(e.list(2), client.ErrTopicRecreated), true)
	e.equal("the partitions of the refused topic", len(e.last.Topics.splits), 0)
}

func TestAFrozenTopicIsNeitherCheckedNorCommitted(t *testing.T) {
	e := newEpochs(t, partsFile)
	commitsOffset := func() bool {
		o, _ := e.write(1)
		_, has := o.Seal()[e.tp]
		return has
	}
	e.must(e.list(1))
	e.equal("an offset", commitsOffset(), true)
	e.last.Topics.frozen = []string{"in"}
	e.must(e.list(2))
	e.equal("an offset in a frozen topic", commitsOffset(), false)
}

func TestALoadForgetsTheMatchedTopics(t *testing.T) {
	e := newEpochs(t, edited("topic: in,", `topic: "in*",`))
	clear(e.last.Topics.splits)
	e.must(e.list(1))
	e.equal("matched", e.last.Topics.Matched(), []string{"in"})
	e.equal("another ID changes the topics", errors.Is(e.list(2), ErrTopicsChanged), true)
	_, err := e.last.Load(e.recorded())
	e.must(err)
	e.equal("matched after a load", e.last.Topics.Matched(), []string(nil))
	e.must(e.list(2))
}

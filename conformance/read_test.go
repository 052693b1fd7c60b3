package conformance

import (
	"bufio"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// A follower reads the topic "history" from its start, and yields the offset and the value of each record until the loop ends.
// isolation is read_committed, read_uncommitted or default. All other settings are the client's defaults.
type follower func(h *history, t *testing.T, isolation string) iter.Seq[string]

func (h *history) followFranz(t *testing.T, isolation string) iter.Seq[string] {
	options := []kgo.Opt{kgo.ConsumeTopics("history")}
	if level, ok := map[string]kgo.IsolationLevel{"read_uncommitted": kgo.ReadUncommitted(), "read_committed": kgo.ReadCommitted()}[isolation]; ok {
		options = append(options, kgo.FetchIsolationLevel(level))
	}
	return func(yield func(string) bool) {
		for cl, ctx := h.client(t, options...), testwait.Context(t); ; {
			fetches := cl.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			for r := range fetches.RecordsAll() {
				if !yield(fmt.Sprintf("%d %s", r.Offset, r.Value)) {
					return
				}
			}
		}
	}
}

func (h *history) followSarama(t *testing.T, isolation string) iter.Seq[string] {
	config := sarama.NewConfig()
	if level, ok := map[string]sarama.IsolationLevel{"read_uncommitted": sarama.ReadUncommitted, "read_committed": sarama.ReadCommitted}[isolation]; ok {
		config.Consumer.IsolationLevel = level
	}
	return func(yield func(string) bool) {
		consumer, err := sarama.NewConsumer([]string{h.Brokers}, config)
		if err != nil {
			t.Fatal(err)
		}
		defer consumer.Close()
		partition, err := consumer.ConsumePartition("history", 0, sarama.OffsetOldest)
		if err != nil {
			t.Fatal(err)
		}
		defer partition.Close()
		for {
			if r := testwait.Receive(t, "a record", partition.Messages()); !yield(fmt.Sprintf("%d %s", r.Offset, r.Value)) {
				return
			}
		}
	}
}

func (h *history) followKafkaGo(t *testing.T, isolation string) iter.Seq[string] {
	config := kafkago.ReaderConfig{Brokers: []string{h.Brokers}, Topic: "history"}
	if level, ok := map[string]kafkago.IsolationLevel{"read_uncommitted": kafkago.ReadUncommitted, "read_committed": kafkago.ReadCommitted}[isolation]; ok {
		config.IsolationLevel = level
	}
	return func(yield func(string) bool) {
		reader := kafkago.NewReader(config)
		defer reader.Close()
		for ctx := testwait.Context(t); ; {
			r, err := reader.ReadMessage(ctx)
			if err != nil {
				t.Fatal(err)
			}
			if len(r.Key) == 0 && !yield(fmt.Sprintf("%d %s", r.Offset, r.Value)) { // only markers have keys
				return
			}
		}
	}
}

func (h *history) followKafkajs(t *testing.T, isolation string) iter.Seq[string] {
	return h.lines(t, installNode(t, "kafkajs", "kafkajs/read.js"), "node", "read.js", "history", isolation)
}

func (h *history) followPlatformatic(t *testing.T, isolation string) iter.Seq[string] {
	return h.lines(t, installNode(t, "platformatic", "platformatic/read.js"), "node", "read.js", "history", isolation)
}

func (h *history) followStreams(t *testing.T, isolation string) iter.Seq[string] {
	dir, java := installJava(t)
	return h.lines(t, dir, "java", append(java, "StreamsRead", "history", isolation, t.TempDir())...)
}

// lines runs a program, and yields what it prints until the loop ends.
func (h *history) lines(t *testing.T, dir, program string, args ...string) iter.Seq[string] {
	return func(yield func(string) bool) {
		var problems strings.Builder
		cmd := exec.CommandContext(testwait.Context(t), program, args...)
		cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "BROKER="+h.Brokers), &problems
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if !yield(lines.Text()) {
				_ = cmd.Process.Kill()
				_ = cmd.Wait()
				return
			}
		}
		err = cmd.Wait()
		t.Fatalf("%s has ended: %v\n%s", program, err, &problems)
	}
}

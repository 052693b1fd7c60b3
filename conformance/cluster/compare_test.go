package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/internal/kafka/record"
)

// logOf builds a log with one batch for each word: "k=v" sets a key, "k" deletes it, a leading "+" does so in
// a transaction, "commit" and "abort" end that, "_" skips an offset, and "/" raises the leader epoch.
func logOf(words string) (log []byte) {
	offset, epoch := int64(-1), int32(0)
	for word := range strings.FieldsSeq(words) {
		if word == "/" {
			epoch++
			continue
		}
		if offset++; word == "_" {
			continue
		}
		batch := batchOf(word)
		record.SetBaseOffset(batch, offset)
		record.SetLeaderEpoch(batch, epoch)
		log = append(log, batch...)
	}
	return log
}

func batchOf(word string) []byte {
	if i := slices.Index([]string{record.Abort: "abort", record.Commit: "commit"}, word); i >= 0 {
		return record.ControlBatch(record.Control{Marker: record.Marker(i)}, 7, 0, 0)
	}
	h := record.Plain()
	word, transactional := strings.CutPrefix(word, "+")
	if transactional {
		h.Attributes, h.ProducerID = record.AttrTransactional, 7
	}
	var b record.Builder
	if key, value, set := strings.Cut(word, "="); set {
		b.Append(0, []byte(key), []byte(value), nil)
	} else {
		b.Append(0, []byte(key), nil, nil)
	}
	return b.Finish(h)
}

// The committed offsets are 1 to 4.
func TestCompare(t *testing.T) {
	for _, c := range []struct {
		name       string
		compacted  bool
		a, b, want string
	}{
		{"differences outside", false, "a b c d e f", "_ b c d e g h", "<nil>"},
		{"one byte", false, "a b c d e", "a b c d f", "offset 4 differs"},
		{"only the leader epoch", false, "a b c / d e", "a b / c d e", "offset 2 differs"},
		{"a gap", false, "a b c d e", "a b _ d e", "node 3: found offset 3 where 2 belongs"},
		{"the same gap everywhere", false, "a b _ d e", "a b _ d e", "node 1: found offset 3"},
		{"a late start", false, "a b c d e", "_ _ c d e", "found offset 2 where 1 belongs"},
		{"an early end", false, "a b c d e", "a b c d", "ends at 4"},
		{"no data", false, "", "", "ends at 1"},
		{"compaction", true, "_ a=1 b=1 a b=2", "_ _ _ _ b=2", "<nil>"},
		{"a removed abort", true, "_ a=1 +a=2 abort b=1", "_ a=1 _ _ b=1", "<nil>"},
		{"a late commit", true, "_ +a=1 a=2 commit b=1", "_ _ a=2 _ b=1", "<nil>"},
		{"a missed tombstone", true, "_ _ _ _ b=2", "_ a=1 _ _ b=2", `key "a" differs`},
		{"a lost key", true, "_ a=1 _ _ b=2", "_ _ _ _ b=2", `key "a" differs`},
		{"an old value", true, "_ _ a=2 _ b=2", "_ a=1 _ _ b=2", `key "a" differs`},
		{"a missed abort", true, "_ _ _ +b=1 commit", "_ +a=1 _ +b=1 commit", `key "a" differs`},
	} {
		p := committed{Partition{Replicas: []int32{1, 2, 3}}, 1, 5, c.compacted, false}
		if err := p.compare([][]byte{logOf(c.a), logOf(c.a), logOf(c.b)}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %s", c.name, err, c.want)
		}
	}
}

// The comparison reads each replica's own files, and notices a bit that no checksum covers.
func TestCompareOnCluster(t *testing.T) {
	if os.Getenv("CONFORMANCE_CLUSTER") != "1" {
		t.Skip("starts a cluster: run it with CONFORMANCE_CLUSTER=1")
	}
	program, err := install.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := Start(t, Options{Program: program})
	cl := c.Client(kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("compared"))
	c.must(cl.ProduceSync(t.Context(), kgo.StringRecord("value")).FirstErr())
	partitions := c.stop()
	p := partitions[slices.IndexFunc(partitions, func(p committed) bool { return p.Topic == "compared" })]
	for _, n := range c.Nodes() {
		path := filepath.Join(n.PartitionDir(p.Partition), "00000000000000000000.log")
		segment, err := os.ReadFile(path)
		c.must(err)
		for _, damaged := range []bool{true, false} {
			segment[15] ^= 1 // in the leader epoch
			c.must(os.WriteFile(path, segment, 0o600))
			if _, err := c.compare(p); (err != nil) != damaged {
				t.Errorf("%v, damaged=%v: %v", n, damaged, err)
			}
		}
	}
}

package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafka/record"
)

// committed is the part of a partition that every replica must have.
type committed struct {
	Partition
	start, highWatermark int64
	compacted, tiered    bool
}

// StopAndCompare waits until all replicas are in sync, stops the nodes and runs `millrace log verify` on each.
// It then compares the segment files of all replicas, internal topics included, from the log start offset to
// the high watermark. Clients must have stopped, and retention must have nothing left to delete. Of a tiered
// partition it compares what every replica still has, and the first node also verifies the tier.
func (c *Cluster) StopAndCompare() {
	c.t.Helper()
	partitions, size := c.stop(), 0
	for _, p := range partitions {
		n, err := c.compare(p)
		if size += n; err != nil {
			c.t.Errorf("replicas of %v: %v", p.Partition, err)
		}
	}
	c.t.Logf("compared the replicas of %d partitions, %d KiB", len(partitions), size>>10)
}

// stop stops all nodes at once and returns what they had committed.
func (c *Cluster) stop() (partitions []committed) {
	c.t.Helper()
	c.AwaitInSync()
	admin := kadm.NewClient(c.Client())
	c.Await("the offsets of all partitions", func() (err error) {
		partitions, err = c.listCommitted(admin)
		return err
	})
	nodes := c.Others()
	for _, n := range nodes {
		n.process.signal(syscall.SIGTERM)
	}
	for _, n := range nodes {
		n.process.awaitSuccess()
		n.up.Store(false)
		args := []string{"log", "verify", n.data()}
		if i := slices.Index(n.Flags, "--tier"); i >= 0 && n == nodes[0] {
			args = append(args, n.Flags[i:i+2]...)
		}
		if _, err := output(n.ns, n.Program, args...); err != nil {
			c.t.Error(err)
		}
	}
	return partitions
}

func (c *Cluster) listCommitted(admin *kadm.Client) (partitions []committed, err error) {
	v := c.View(c.Others()[1:]...)
	for _, p := range v.Partitions {
		start, err1 := c.ListOffset(p, Earliest)
		end, err2 := c.ListOffset(p, Latest)
		configs, err3 := admin.DescribeTopicConfigs(c.t.Context(), p.Topic)
		if err := errors.Join(err1, err2, err3); err != nil {
			return nil, fmt.Errorf("%v: %w", p, err)
		}
		has := func(key, value string) bool {
			return slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == key && strings.Contains(c.MaybeValue(), value) })
		}
		partitions = append(partitions, committed{p, start, end, has("cleanup.policy", "compact"), has("remote.storage.enable", "true")})
	}
	return partitions, v.All(inSync)
}

// PartitionDir returns the directory of the node's replica of a partition.
func (n *Node) PartitionDir(p Partition) string {
	return filepath.Join(n.Dir(), "topics", uuid(p.TopicID), fmt.Sprint(p.Index))
}

// FirstSegment returns the base offset of the oldest segment file of the node's replica, or -1 if it has none.
func (n *Node) FirstSegment(p Partition) int64 {
	files, _ := os.ReadDir(n.PartitionDir(p))
	for _, f := range files {
		if offset, err := strconv.ParseInt(strings.TrimSuffix(f.Name(), ".log"), 10, 64); err == nil {
			return offset
		}
	}
	return -1
}

// compare returns the size of a partition's replicas, and their first difference.
func (c *Cluster) compare(p committed) (size int, err error) {
	logs := make([][]byte, len(p.Replicas))
	for i, id := range p.Replicas {
		dir := c.Node(id).PartitionDir(p.Partition)
		files, err := os.ReadDir(dir) // sorted, so by offset
		if err != nil {
			return 0, err
		}
		for _, f := range files {
			if filepath.Ext(f.Name()) != ".log" {
				continue
			}
			segment, err := os.ReadFile(filepath.Join(dir, f.Name()))
			if err != nil {
				return 0, err
			}
			logs[i] = append(logs[i], segment...)
		}
		if size += len(logs[i]); p.tiered {
			p.start = max(p.start, c.Node(id).FirstSegment(p.Partition))
		}
	}
	return size, p.compare(logs)
}

// compare returns the first difference between logs, which are in the order of p.Replicas. Each replica
// compacts by itself, so compacted logs need only agree on the last value of each key.
func (p committed) compare(logs [][]byte) error {
	var first map[string][]byte
	for i, log := range logs {
		content, err := p.content(log)
		if err != nil {
			return fmt.Errorf("node %d: %w", p.Replicas[i], err)
		}
		if i == 0 {
			first = content
		}
		for _, name := range slices.Concat(slices.Sorted(maps.Keys(first)), slices.Sorted(maps.Keys(content))) {
			if !bytes.Equal(first[name], content[name]) {
				return fmt.Errorf("%s differs: node %d has %.64q, node %d has %.64q", name, p.Replicas[0], first[name], p.Replicas[i], content[name])
			}
		}
	}
	return nil
}

// content checks that a log covers the committed offsets, and returns its batches or last values by name.
func (p committed) content(log []byte) (map[string][]byte, error) {
	content := map[string][]byte{}
	open := map[int64][][]byte{} // batches of undecided transactions, by producer
	var visible [][]byte
	for next := p.start; next < p.highWatermark; {
		batch, rest, err := record.Split(log)
		if err != nil {
			return nil, fmt.Errorf("the log ends at %d, below the high watermark %d: %w", next, p.highWatermark, err)
		}
		log = rest
		h, err := record.ParseHeader(batch)
		switch {
		case err != nil:
			return nil, err
		case h.LastOffset() < p.start:
			continue
		case h.LastOffset() < next, h.BaseOffset > next && !p.compacted:
			return nil, fmt.Errorf("found offset %d where %d belongs", h.BaseOffset, next)
		case !p.compacted:
			content[fmt.Sprint("the batch at offset ", h.BaseOffset)] = batch
		case h.Count == 0:
		case h.Control():
			control, err := record.ParseControl(batch)
			if err != nil {
				return nil, err
			}
			if control.Marker == record.Commit {
				visible = append(visible, open[h.ProducerID]...)
			}
			delete(open, h.ProducerID)
		case h.Transactional():
			open[h.ProducerID] = append(open[h.ProducerID], batch)
		default:
			visible = append(visible, batch)
		}
		next = h.LastOffset() + 1
	}
	if p.compacted {
		return lastValues(visible)
	}
	return content, nil
}

// lastValues returns the offset and value of each key's last record, unless that is a tombstone.
func lastValues(batches [][]byte) (map[string][]byte, error) {
	slices.SortFunc(batches, bytes.Compare) // a batch begins with its offset, big endian
	values := map[string][]byte{}
	for _, batch := range batches {
		err := record.Each(batch, func(r *record.Record) bool {
			if name := fmt.Sprintf("key %q", r.Key); r.Value == nil {
				delete(values, name)
			} else {
				values[name] = fmt.Appendf(nil, "offset %d: %s", r.Offset, r.Value)
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	return values, nil
}

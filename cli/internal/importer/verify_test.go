package importer

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/log"
)

func TestCompactionIsNoDifference(t *testing.T) {
	for _, slow := range []string{"source", "target"} {
		t.Run(slow, func(t *testing.T) {
			inVirtualTime(t, func(m *move) {
				uncompacted := newSite(m.T, log.Options{CompactionInterval: time.Hour})
				if slow == "source" {
					m.from = uncompacted
				} else {
					m.to = uncompacted
				}
				m.from.create("table", 1, compact...)
				m.from.write("table", "a=1 b=1", "c=1", "d=1", "a=2 c")
				m.from.begin("table", "b=aborted")(false)
				m.from.begin("table", "d=2")(true)
				must(m, m.copy())
				time.Sleep(5 * time.Minute)
				equal(m, m.from.consume("table", client.ReadUncommitted) == m.to.consume("table", client.ReadUncommitted), false)
				must(m, m.verify())
				must(m, m.compareInPasses())
			})
		})
	}
}

// compareInPasses compares the first partition with room for one key.
func (m *move) compareInPasses() error {
	im := m.importer()
	s, err := im.snapshot(m.Context())
	must(m, err)
	return im.compareRecords(m.Context(), s.partitions[0], 0, 1)
}

func TestMissedTombstone(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		m.from.create("table", 1, compact...)
		m.from.write("table", "a=1", "b=1", "c=1")
		must(m, m.copy())
		m.from.write("table", "b")
		for range 3 {
			m.from.write("table", "a=2")
			time.Sleep(2 * time.Minute)
		}
		m.from.begin("table", "b=aborted")(false)
		for _, err := range []error{m.cutOver(), m.verify(), m.compareInPasses()} {
			fails(m, err, "has a record at offset 1 on one side only", importAgain)
		}
		must(m, m.to.DeleteTopics(m.Context(), "table"))
		must(m, m.cutOver())
	})
}

func TestTruncatedSource(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		m.from.create("orders", 1)
		must(m, m.copy())
		must(m, m.to.inject("orders", 0, 0, -1)) // as if the source had lost this record since
		fails(m, m.copy(), "the source has lost records")
		m.from.write("orders", "a=1")
		fails(m, m.cutOver(), "different records at offset 0")
		must(m, m.to.inject("orders", 1, 1, -1))
		m.from.write("orders", "b=2 c=3")
		fails(m, m.copy(), "inside a batch of the source")
		fails(m, m.verify(), "different records at offset 0", "0 to 3 at the source, and 0 to 2 at the target")
	})
}

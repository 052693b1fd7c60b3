package log

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// smallDisk has a size, which a disk in memory lacks.
type smallDisk struct{ *vfstest.Mem }

func (smallDisk) Free(string) (uint64, error)  { return 100 << 20, nil }
func (smallDisk) Total(string) (uint64, error) { return 200 << 20, nil }

// Without a retention, nothing but a warning in time keeps the disk from filling.
func TestAFillingDiskIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.UnixMilli(1_700_000_000_000))) // the timestamps of batchOf
		n := openNode(t, smallDisk{vfstest.NewMem()})
		s := n.Session(SessionOptions{})
		small, large := create(t, s, "small", 1), create(t, s, "large", 1)
		time.Sleep(growthInterval / 2) // a write at the instant of a sample could fall on either side of it
		for i := range 12 {
			if filling := n.filling.Load(); i < 6 && filling != nil {
				t.Errorf("before a minute has passed: %s", filling)
			}
			for topic, req := range map[string]*kmsg.ProduceRequest{
				"small": produceRequest("small", small, batchOf(record.Plain(), [2]string{"k", "v"})),
				"large": produceRequest("large", large, batchOf(record.Plain(), [2]string{"k", strings.Repeat("v", 100_000)})),
			} {
				if p, err := sessionProduce(t.Context(), s, req); err != nil || p.ErrorCode != 0 {
					t.Fatalf("%s: %v, %v", topic, p, err)
				}
			}
			time.Sleep(growthInterval)
		}
		text := fmt.Sprint(n.filling.Load())
		for _, want := range []string{"full in about 2 hours", "topics are large (", "millrace config set topic/large retention.ms="} {
			if !strings.Contains(text, want) {
				t.Errorf("want %q in: %s", want, text)
			}
		}
		closeNode(t, n)
	})
}

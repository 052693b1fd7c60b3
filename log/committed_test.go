package log

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// After a worker's crash, a consumer with Kafka's default isolation read 461,440 of 400,000 rows.
func TestATopicCanServeOnlyCommittedRecords(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 400_000} { // a large batch would be sent straight from its file
		_, addr := newNode(t)
		createTopic(t, addr, "results", 1, map[string]*string{"isolation.level": new("read_committed")})
		writer := client(t, addr, kgo.TransactionalID("w"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		begin := func(value string) {
			t.Helper()
			if err := writer.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			produce(t, writer, "results", value)
		}
		end := func(commit kgo.TransactionEndTry) {
			t.Helper()
			if err := writer.EndTransaction(within(t), commit); err != nil {
				t.Fatal(err)
			}
		}
		aborted := strings.Repeat("x", size)
		reader := client(t, addr, kgo.ConsumeTopics("results"), kgo.FetchMaxPartitionBytes(1000))
		for _, value := range []string{"a", "b"} {
			begin(aborted)
			end(kgo.TryAbort)
			begin(value)
			end(kgo.TryCommit)
		}
		begin(aborted)
		produce(t, client(t, addr), "results", "c") // behind the open transaction
		got := values(consume(t, reader, 2))
		end(kgo.TryAbort)
		if got = append(got, values(consume(t, reader, 1))...); !slices.Equal(got, []string{"a", "b", "c"}) {
			t.Errorf("read %.20q", got)
		}
	}
}

package ask_test

import (
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/query/ask"
)

// If one topic of a join was refused, the advice named the other, when that name was a word of the error.
func TestAFailureNamesItsOwnTopic(t *testing.T) {
	onLog(t, func(f *fixture) {
		for _, name := range []string{"source", "denied"} {
			f.addTable(name)
			f.commit(name, "k=1")
		}
		denied, err := f.client.DescribeTopic(f.Context(), "denied")
		f.must(err)
		f.cluster.after = func(_ kmsg.Request, resp kmsg.Response) {
			fetched, ok := resp.(*kmsg.FetchResponse)
			if !ok {
				return
			}
			for _, topic := range fetched.Topics {
				for i := range topic.Partitions {
					if topic.TopicID == denied.ID || topic.Topic == denied.Name {
						topic.Partitions[i].ErrorCode = kerr.TopicAuthorizationFailed.Code
					}
				}
			}
		}
		q := ask.Query{SQL: "SELECT k FROM 'p:source' JOIN 'p:denied' USING (k)"}
		plan, err := ask.Topic(f.Context(), q, ask.Env{Cluster: f.cluster, TempDir: f.TempDir()})
		f.must(err)
		_, err = plan.Run(f.Context(), ask.NewWriter(io.Discard, "csv", false, nil))
		if err == nil || !strings.HasSuffix(err.Error(), "--topic denied") {
			f.Errorf("got %v", err)
		}
	})
}

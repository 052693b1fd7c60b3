package ask_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/log"
)

var both = ask.Query{SQL: "SELECT a.v, b.v AS w FROM 'p:a' a, 'p:b' b"}

func (f *fixture) addBoth() {
	f.addTable("a")
	f.addTable("b")
	f.commitBoth(1)
}

func (f *fixture) commitBoth(v int) {
	f.write("a", fmt.Sprint("k=", v))
	f.commit("b", fmt.Sprint("k=", v))
}

// Two results of one pipeline disagreed, since each source found its own end.
func TestCommitsWhileAQueryIsPlanned(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addBoth()
		v := 1
		for at := range 12 {
			listings := 0
			f.cluster.after = func(req kmsg.Request, _ kmsg.Response) {
				if _, ok := req.(*kmsg.ListOffsetsRequest); ok {
					if listings++; listings == at {
						v++
						f.commitBoth(v)
					}
				}
			}
			got := query(f.Context(), both, ask.Env{Cluster: f.cluster})
			a, b, _ := strings.Cut(strings.Fields(got.rows)[1], ",")
			if a != b || got.Notes != nil {
				f.Errorf("with a commit after listing %d: got %+v", at, got)
			}
		}
	})
}

// halfVisible hides the last commit from the ends of b, until the transaction has been described so often.
func (f *fixture) halfVisible(descriptions int) {
	f.cluster.after = func(_ kmsg.Request, resp kmsg.Response) {
		switch resp := resp.(type) {
		case *kmsg.DescribeTransactionsResponse:
			if descriptions--; descriptions > 0 {
				resp.TransactionStates[0].State = "PrepareCommit"
			}
		case *kmsg.ListOffsetsResponse:
			for _, topic := range resp.Topics {
				for i := range topic.Partitions {
					if topic.Topic == "b" && descriptions > 0 {
						topic.Partitions[i].Offset = min(topic.Partitions[i].Offset, 2)
					}
				}
			}
		}
	}
}

func TestQueryWaitsForACommitThatIsHalfVisible(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addBoth()
		f.commitBoth(2)
		f.halfVisible(5)
		if got := f.ask(both); got.rows != "v,w\n2,2\n" || got.Notes != nil {
			f.Errorf("got %+v", got)
		}
		f.commitBoth(3)
		f.halfVisible(1 << 30)
		if got := f.ask(both); !strings.Contains(fmt.Sprint(got.Notes), "can mix commits of pipeline p") {
			f.Errorf("got %+v", got)
		}
	})
}

// On a busy machine an answer had the note without any fault, because a second was over after a few tries.
func TestSlowQueryFindsACommit(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addBoth()
		f.commitBoth(2)
		f.halfVisible(8)
		hide := f.cluster.after
		f.cluster.after = func(req kmsg.Request, resp kmsg.Response) {
			if _, ok := req.(*kmsg.DescribeTransactionsRequest); ok {
				time.Sleep(400 * time.Millisecond)
			}
			hide(req, resp)
		}
		if got := f.ask(both); got.rows != "v,w\n2,2\n" || got.Notes != nil {
			f.Errorf("got %+v", got)
		}
	})
}

func TestQuerySaysWhyItCannotFindACommit(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addBoth()
		f.allow(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "*")
		anna := ask.Env{Cluster: f.node.Session(log.SessionOptions{Principal: "User:anna"})}
		check := func(note string) {
			f.Helper()
			if got := query(f.Context(), both, anna); got.rows != "v,w\n1,1\n" || !strings.Contains(fmt.Sprint(got.Notes), note) {
				f.Errorf("got %+v, want the note %q", got, note)
			}
		}
		check("--operation describe --transactional-id p/0")
		f.allow(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTransactionalId, "p/0")
		check("[]")
		f.outputs.Shared = true
		f.describe()
		check("its workers commit apart")
	})
}

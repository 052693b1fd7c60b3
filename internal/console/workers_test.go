package console_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/console/internal/pipelines"
	"github.com/millrace/millrace/log"
)

func TestWorkersNeedFewerRightsThanShards(t *testing.T) {
	t.Parallel()
	s := consoletest.Start(t, consoletest.Options{Authorize: true})
	produce(t, s, `{"city":"Lima","n":1}`)
	s.Run(strings.Replace(stock, "sources:", "options: {workers: 2}\nsources:", 1))
	anna := s.As("anna")
	s.SetACL(allow, "anna", describe, kmsg.ACLResourceTypeGroup, "stock")
	s.SetACL(allow, "anna", describe, topic, "orders")
	s.Until("the console shows the shard", func() bool {
		var p pipelines.Pipeline
		anna.Get("/v1/pipelines/stock", &p)
		return len(p.Shards) == 1 && p.Shards[0].Worker == p.Worker && len(p.Workers) == 1
	})
	o, err := engine.Observe("stock").Overview(t.Context(), s.Node.Session(log.SessionOptions{Principal: "User:anna", Host: "127.0.0.1"}))
	if err != nil || o.Status != engine.StatusRunning || len(o.Workers) != 1 || len(o.Shards) != 0 {
		t.Errorf("from the log, with her own rights: %+v, %v", o, err)
	}
}

package console_test

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/console/internal/pipelines"
)

func TestRowsOfAPatternNeedReadOnEachTopic(t *testing.T) {
	t.Parallel()
	s := consoletest.Start(t, consoletest.Options{Authorize: true})
	produce(t, s, `{"city":"Lima","n":1}`)
	s.Run("pipeline: all\noptions: {workers: 2}\nsources: {orders: {topic: \"order*\", schema: {n: int64}}}\nsinks: {out: {from: orders, topic: copies}}\n")
	s.Until("the pipeline runs", func() bool {
		var p pipelines.Pipeline
		s.Get("/v1/pipelines/all", &p)
		return len(p.Shards) == 1
	})
	anna := s.As("anna")
	s.SetACL(allow, "anna", describe, kmsg.ACLResourceTypeGroup, "all")
	s.SetACL(allow, "anna", kmsg.ACLOperationRead, topic, "copies")
	s.SetACL(allow, "anna", kmsg.ACLOperationRead, topic, "all.splits")
	const path = "/v1/pipelines/all/rejected"
	if status := anna.Do("GET", path, nil, nil); status != http.StatusForbidden {
		t.Errorf("without the right to read orders: %d", status)
	}
	s.SetACL(allow, "anna", kmsg.ACLOperationRead, topic, "orders")
	if status := anna.Do("GET", path, nil, nil); status != http.StatusOK {
		t.Errorf("with that right: %d", status)
	}
}

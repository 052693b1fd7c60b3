package pipelines

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/console/internal/api"
)

func TestTrendOfARemotePipeline(t *testing.T) {
	var s surveys
	began := time.Now()
	look := func(principal string, after time.Duration) Pipeline {
		found := &remote{Pipeline: Pipeline{Name: "shop", LagRows: new(int64)}, position: after.Milliseconds()}
		return s.follow(api.Viewer{Principal: principal}, []*remote{found}, began.Add(after))[0]
	}
	var p Pipeline
	for after := time.Duration(0); after <= 10*time.Minute; after += time.Second / 2 { // two tabs
		p = look("alice", after)
	}
	if *p.RateIn != 1000 || len(p.History) != historyPoints || p.History[1].Time.Sub(p.History[0].Time) != time.Second {
		t.Errorf("rate %v with %d points, beginning %v", *p.RateIn, len(p.History), p.History[:2])
	}
	if p := look("bob", 10*time.Minute); p.RateIn != nil {
		t.Error("one caller sees another's history")
	}
	if p := look("alice", 10*time.Minute+30*time.Second); p.RateIn != nil {
		t.Error("the rate covers the time in which nobody asked")
	}
	if p := look("alice", time.Hour); p.RateIn != nil {
		t.Error("a stale rate is shown")
	}
}

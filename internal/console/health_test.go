package console_test

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/console/internal/health"
	"github.com/millrace/millrace/internal/console/internal/pipelines"
)

func healthOf(s *consoletest.Server) (r health.Report) {
	s.Get("/v1/health", &r)
	r.Problems = slices.DeleteFunc(r.Problems, isLoss) // the shop has a late row
	return r
}

func isLoss(p health.Problem) bool { return p.Kind == "rows_lost" }

// Health said "Nothing is broken" of a pipeline that dropped its input as late, and a restart reset the count.
func TestHealthNamesLateRows(t *testing.T) {
	s, stop := startShop(t)
	named := func() bool {
		var r health.Report
		s.Get("/v1/health", &r)
		i := slices.IndexFunc(r.Problems, isLoss)
		return i >= 0 && r.Problems[i].Title == "The results of pipeline shop lack late rows" && strings.HasPrefix(r.Problems[i].Cause, "source orders: the results lack 1 row: late at totals")
	}
	s.Until("Health names the late row", named)
	stop()
	s.Run(shop)
	awaitState(s, "shop", engine.StatusRunning)
	s.Until("Health names it after a restart", named)
	want(t, s, "/shop", 200, `"losses":[{"node":"orders","kind":"late","rows":1,`)
}

func awaitState(s *consoletest.Server, name string, state engine.Status) {
	s.Until(name+" is "+string(state), func() bool {
		var p pipelines.Pipeline
		return s.Do(http.MethodGet, "/v1/pipelines/"+name, nil, &p) == http.StatusOK && p.State == state
	})
}

// A server's console showed a crashed pipeline as running, later as stopped, and its cause nowhere.
func TestHealthNamesAPipelineThatFailedElsewhere(t *testing.T) {
	f := start(t, consoletest.Options{Authorize: true})
	r := healthOf(f.Server)
	f.equal("[] [] map[up:1]", r.Problems, r.Unchecked, r.Nodes)

	f.RunElsewhere(failing)
	awaitState(f.Server, "failing", engine.StatusFailed)
	want(t, f.Server, "/failing", 200, `"last_error":{"text":`, "private", `"since"`, `"version"`)
	p := healthOf(f.Server).Problems[0]
	f.equal("pipeline_failed critical #/pipelines/failing true false", p.Kind, p.Severity, p.Link, strings.Contains(p.Cause, "private"), p.Noticed)

	alice := f.As("alice")
	r = healthOf(alice)
	f.equal("[] map[] 1", r.Problems, r.Pipelines, len(r.Unchecked))
	f.SetACL(allow, "alice", describe, group, "failing")
	f.SetACL(allow, "alice", describe, topic, "failing.pipeline-status")
	f.SetACL(allow, "alice", read, topic, "failing.splits")
	want(t, alice, "/failing", 200, "!private", "needs read on the topic")
	r = healthOf(alice)
	f.equal("[] 2", r.Problems, len(r.Unchecked))
	f.SetACL(allow, "alice", read, topic, "failing.pipeline-status")
	f.equal("true", healthOf(alice).Problems[0].Since.Equal(p.Since))
}

func TestSeveralPipelinesShareAConsole(t *testing.T) {
	s, _ := startShop(t)
	s.RunBeside(failing)
	awaitFailure(s)
	if err := engine.ReportFailure(t.Context(), s.Cluster, "shop", errors.New("state would be lost")); err != nil {
		t.Fatal(err)
	}
	want(t, s, "", 200, `"name":"failing","local":true`, `"name":"shop","local":true`, `"refused":true`, `!"local":false`)
	if p := healthOf(s).Problems; len(p) != 2 || p[0].Kind != "pipeline_failed" || p[1].Kind != "version_refused" || p[1].Cause != "state would be lost" {
		t.Errorf("problems: %+v", p)
	}
	s.Console.Remove("failing")
	want(t, s, "", 200, `"name":"failing","local":false`, `"name":"shop","local":true`)
}

func TestPausingTakesTheVisitorsOwnRights(t *testing.T) {
	s, _ := startShop(t)
	alice := s.As("alice")
	post := func(caller *consoletest.Server, path string, body any, status int, detail string) {
		t.Helper()
		var p api.Problem
		if got := caller.Do(http.MethodPost, "/v1/pipelines/"+path, body, &p); got != status || !strings.Contains(p.Detail, detail) {
			t.Fatalf("%s: %d %q, want %d %q", path, got, p.Detail, status, detail)
		}
	}
	s.SetACL(allow, "alice", read, topic, "shop.pipeline-status")
	post(alice, "shop/pause", nil, 403, "read and write on topic shop.pipeline-status")
	post(s.With("Authorization", "Bearer "+consoletest.Token), "shop/pause", nil, 403, "rights of this process")
	post(s.With("Authorization", "Bearer "+consoletest.ReadToken), "shop/pause", nil, 403, "only reads tables")
	post(s.With("Sec-Fetch-Site", "cross-site"), "shop/pause", nil, 403, "another origin")
	post(s.With("Host", "rebound.example"), "shop/resume", nil, 403, "not served as")
	post(s, "shop/pause", map[string]string{"reason": strings.Repeat("é", 201)}, 400, "shorten")
	post(s, "other/pause", nil, 404, "unknown pipeline")
	post(s, "a%20b/resume", nil, 404, "unknown pipeline")
	want(t, s, "/shop/pause", 405)
	want(t, s, "/shop", 200, `!"pause"`)

	s.SetACL(allow, "alice", kmsg.ACLOperationWrite, topic, "shop.pipeline-status")
	post(alice, "shop/pause", map[string]string{"reason": "the database moves"}, 204, "")
	awaitState(s, "shop", engine.StatusPaused)
	if r := healthOf(s); len(r.Problems) != 0 || len(r.Paused) != 1 || r.Paused[0].By != "User:alice" || r.Paused[0].Reason != "the database moves" {
		t.Errorf("health: %+v", r)
	}
	bob := s.As("bob")
	s.SetACL(allow, "bob", describe, group, "shop")
	want(t, bob, "/shop", 200, `"paused"`, "!database")
	post(alice, "shop/resume", nil, 204, "")
	awaitState(s, "shop", engine.StatusRunning)
}

// A topic with three dead letters, each in a transaction of its own, had "6 records".
func TestRecordsAreCountedWithoutMarkers(t *testing.T) {
	s, _ := startShop(t)
	counts := func(caller *consoletest.Server) (offsets int64, records *int64) {
		var list struct {
			Topics []struct {
				Name      string
				Records   int64
				Committed *int64 `json:"committed_records"`
			}
		}
		caller.Get("/v1/topics", &list)
		for _, topic := range list.Topics {
			if topic.Name == "totals" {
				return topic.Records, topic.Committed
			}
		}
		return 0, nil
	}
	for n := range int64(2) {
		s.Until("the count is right", func() bool {
			offsets, records := counts(s)
			return records != nil && *records == n+1 && offsets > *records
		})
		if n == 0 {
			produce(t, s, order(4, 1))
		}
	}
	s.SetACL(allow, "alice", describe, topic, "totals")
	if offsets, records := counts(s.As("alice")); offsets == 0 || records != nil {
		t.Errorf("without the right to read: %d offsets, and a count: %t", offsets, records != nil)
	}
}

// A killed rewind left its pipeline standing, and the health without a problem.
func TestHealthWarnsOfAHold(t *testing.T) {
	s, _ := startShop(t)
	if _, err := engine.Hold(t.Context(), s.Cluster, "shop", engine.PauseInfo{By: "ann", Reason: "a rewind"}); err != nil {
		t.Fatal(err)
	}
	r := healthOf(s)
	if p := r.Problems; len(p) != 1 || len(r.Paused) > 0 || p[0].Kind != "pipeline_held" || p[0].Cause != "a rewind, begun by ann" || !strings.Contains(p[0].Advice, "repeat it") {
		t.Errorf("%+v", r)
	}
}

// A frozen worker paused its pipeline when it woke, long after the page had given up.
func TestAnActionIsRefusedAfterItsDeadline(t *testing.T) {
	s, _ := startShop(t)
	var session struct{ Time time.Time }
	s.Get("/v1/session", &session)
	pause := func(deadline string) (p api.Problem) {
		p.Status = s.With(api.DeadlineHeader, deadline).Do(http.MethodPost, "/v1/pipelines/shop/pause", nil, &p)
		return p
	}
	if late, invalid := pause(session.Time.Format(time.RFC3339Nano)), pause("soon"); late.Code != "expired" || invalid.Status != 400 {
		t.Errorf("late: %+v; invalid: %+v", late, invalid)
	}
	want(t, s, "/shop", 200, `!"pause"`)
	if p := pause(session.Time.Add(time.Hour).Format(time.RFC3339)); p.Status != 204 {
		t.Errorf("in time: %+v", p)
	}
}

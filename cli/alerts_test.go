package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// A first start posted every old alert, and to the path /teams/%7Bteam%7D.
func TestOnlyRecentAlertsReachTheirTeams(t *testing.T) {
	paths := make(chan string, 10)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { paths <- r.RequestURI }))
	defer receiver.Close()
	now := time.Now().UnixMilli()
	inFolder(t, map[string]string{
		"alerts.jsonl": fmt.Sprintf(`{"team": "old", "at": "2020-01-01"} {"team": "red", "at": %d} {"at": %[1]d} {"team": "a/b", "at": %[1]d}`, now),
		"p.yaml": `pipeline: page
sources:
  alerts: {file: alerts.jsonl, schema: {team: string|null, at: timestamp}, event_time: at}
sinks:
  pager: {from: alerts, http: "` + receiver.URL + `/teams/{team}", max_age: 24h}
  failed: {from: errors, stdout: {}}
tests:
  - name: a test has no clock
    steps:
      - in: {alerts: [{team: old, at: "2020-01-01T00:00:00Z"}]}
      - expect: {pager: [{team: old}]}
`})
	millrace(t, "", "test", "p.yaml").want(t, exitOK)
	millrace(t, "", "run", "p.yaml", "--data", "data", "--listen", "none", "--admin-listen", "none").
		want(t, exitOK, "sink pager skipped 1 row older than max_age", "a value in url is null")
	millrace(t, "", "pipeline", "status", "page", "--data", "data").want(t, exitOK, "sink pager: skipped 1 row older than max_age")
	if len(paths) != 2 || <-paths != "/teams/red" || <-paths != "/teams/a%2Fb" {
		t.Error("the requests did not go to /teams/red and /teams/a%2Fb alone")
	}
}

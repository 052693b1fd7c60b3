package pipelines

import (
	"errors"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/run/pipeview"
)

func TestWhenAReadIsRedirected(t *testing.T) {
	const local, remote = "127.0.0.1:1", "w1.example:1"
	const path = "/v1/pipelines/p/tables/t?key=%5B%22..%22%2Cnull%5D"
	for _, c := range []struct {
		asked, console string
		page, standby  bool
		status         int
		location       string
	}{
		{asked: local, console: "http://127.0.0.1:2", status: 307, location: "http://127.0.0.1:2" + path},
		{asked: remote, console: "https://w2.example:1/", standby: true, status: 307, location: "https://w2.example:1" + path},
		{asked: local, console: "http://127.0.0.1:2", page: true, status: 421},
		{asked: local, console: "http://" + local, status: 421},
		{asked: remote, console: "http://127.0.0.1:2", status: 421},
		{asked: remote, console: "http://w2.example:1", status: 421},
		{asked: local, standby: true, status: 503},
	} {
		r := &api.Request{Request: httptest.NewRequest("GET", "http://"+c.asked+"/", nil)}
		r.SetPathValue("name", "p")
		if c.page {
			r.Header.Set("Sec-Fetch-Site", "same-origin")
		}
		failed := &engine.TableError{Kind: engine.ErrUnavailable, Table: "t", Owner: &engine.Owner{Worker: "b", Console: c.console}}
		if c.standby {
			failed.Status = engine.StatusStandby
		}
		p, _ := errors.AsType[*api.Problem](refer(r, failed, url.Values{"key": {pipeview.KeyAsJSON([]engine.KeyValue{{Text: ".."}, {Null: true}})}}))
		if p.Status != c.status || p.Location != c.location || p.Worker.Name != "b" || (p.Worker.Console != "") != (c.page || c.location != "") {
			t.Errorf("%+v: %+v, %+v", c, p, p.Worker)
		}
	}
}

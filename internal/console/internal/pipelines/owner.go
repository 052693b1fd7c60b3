package pipelines

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/kafka/logview"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// refer turns the error of a read whose key belongs to another worker into a redirect, and returns other
// errors as they are. A console never connects to another, so it needs no credentials for its peers.
//
// query is what to ask the owner. A key travels there, because clients rewrite a path such as "a/../b".
func refer(r *api.Request, err error, query url.Values) error {
	failed, ok := errors.AsType[*engine.TableError](err)
	if !ok || failed.Owner == nil || failed.Owner.Worker == "" {
		return err
	}
	owner := api.Worker{Name: failed.Owner.Worker, Shard: &failed.Owner.Shard, Console: reachable(r, failed.Owner.Console)}
	has := fmt.Sprintf("worker %q has these rows of %s, in shard %d", owner.Name, failed.Table, *owner.Shard)
	p := api.Codef(http.StatusMisdirectedRequest, "elsewhere", "%s; ask its console at %s", has, owner.Console)
	switch {
	case owner.Console == "" && failed.Status == engine.StatusStandby:
		p = api.Codef(http.StatusServiceUnavailable, "standby", "this worker is a standby; %s, but %s", has, noAddress)
	case owner.Console == "":
		p.Detail = has + ", but " + noAddress
	case r.Header.Get("Sec-Fetch-Site") != "same-origin" && r.Header.Get("Origin") == "": // a page loses its origin and token in a redirect, so it goes to the owner itself
		p = api.Codef(http.StatusTemporaryRedirect, p.Code, "%s", p.Detail)
		to := url.URL{Path: "/v1/pipelines/" + r.PathValue("name") + "/tables/" + failed.Table, RawQuery: query.Encode()}
		p.Location = owner.Console + to.RequestURI()
	}
	p.Worker = &owner
	return p
}

const noAddress = "its console has no address that leads there from here; start it with --admin-advertise URL, or in a Go program with Advertise"

// reachable returns a peer's console, or "" if its address cannot mean that peer to the caller. The
// default address is on loopback, and the same on every machine.
func reachable(r *api.Request, console string) string {
	origin := pipeview.Base(console)
	u, _ := url.Parse(origin)
	_, askedLocally := httpguard.Host(r.Request)
	if u.Host == r.Host || httpguard.Local(u.Hostname()) && !askedLocally {
		return ""
	}
	return origin
}

// notHere returns the response to a request for the tables of a pipeline that this process does not run.
func (s *Resource) notHere(r *api.Request) error {
	name := r.PathValue("name")
	if !s.Server && len(s.locals.all()) == 0 {
		return api.Codef(http.StatusServiceUnavailable, "unavailable", "the pipeline is starting; try again")
	}
	detail := fmt.Sprintf("pipeline %.100q does not run in this process", name)
	if w := activeWorker(r); w != nil {
		return askWorker(http.StatusMisdirectedRequest, "elsewhere", detail, w)
	}
	return api.Codef(http.StatusNotFound, "unknown_pipeline", "%s; check the name, and ask the console of its millrace run", detail)
}

// askWorker returns a problem that refers the caller to w, which is nil if it is unknown.
func askWorker(status int, code, detail string, w *api.Worker) error {
	if w == nil {
		return api.Codef(status, code, "%s; ask the console of the active worker", detail)
	}
	p := api.Codef(status, code, "%s; ask the console of worker %q, which connects to the log from %s", detail, w.Name, w.Host)
	p.Worker = w
	return p
}

// activeWorker returns the member of the pipeline's group that has its splits, or nil if there is
// none or the caller cannot describe the group.
func activeWorker(r *api.Request) *api.Worker {
	ctx, cancel := context.WithTimeout(r.Context(), lookupTimeout)
	defer cancel()
	name := r.PathValue("name")
	view, err := logview.Open(ctx, r.Cluster, logview.Options{Timeout: lookupTimeout})
	if err != nil {
		return nil
	}
	group, _ := view.Group(ctx, name) // the members are enough
	for _, m := range group.Members {
		if m.InstanceID != nil && len(m.Assigned[name+topicname.SplitsSuffix])+m.Hidden > 0 {
			return &api.Worker{Name: strings.TrimPrefix(*m.InstanceID, name+"/"), Host: strings.TrimPrefix(m.Host, "/")}
		}
	}
	return nil
}

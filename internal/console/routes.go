package console

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/console/internal/access"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/health"
	"github.com/millrace/millrace/internal/console/internal/logapi"
	"github.com/millrace/millrace/internal/net/httpguard"
)

const (
	// anyOperation is the prefix of the API's paths.
	anyOperation = "/v1/"
	// requestTimeout bounds a handler's wait for the log. It exceeds the longest delay of a
	// throttled login.
	requestTimeout = 20 * time.Second
)

// resources returns the routes that need a login.
func (c *Console) resources() []api.Route {
	return slices.Concat(
		c.pipelines.Routes(),
		health.Routes(&c.pipelines),
		logapi.Routes(),
		c.queries.Routes(),
	)
}

// operations returns all of the API's handlers by pattern.
func (c *Console) operations() map[string]http.HandlerFunc {
	all := map[string]http.HandlerFunc{
		"GET /v1/openapi.json": func(w http.ResponseWriter, r *http.Request) { serveFile(w, r, "openapi.json") },
		"GET /v1/session":      c.withLog(c.getSession),
		"POST /v1/session":     c.withLog(c.logIn),
		"DELETE /v1/session":   c.withLog(logOut),
	}
	for _, route := range c.resources() {
		all[route.Pattern] = c.withLog(func(w http.ResponseWriter, r *http.Request, l *gatedLog) { c.serveResource(w, r, l, route) })
	}
	return all
}

// withLog returns a handler that calls serve once the log has started.
func (c *Console) withLog(serve func(http.ResponseWriter, *http.Request, *gatedLog)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if l := c.log.Load(); l != nil {
			serve(w, r, l)
			return
		}
		api.Fail(w, api.Errorf(http.StatusServiceUnavailable, "the node is starting; /readyz shows what it waits for"))
	}
}

// serveResource authenticates the caller and runs a route with the caller's rights.
func (c *Console) serveResource(w http.ResponseWriter, r *http.Request, l *gatedLog, route api.Route) {
	ctx, cancel, err := api.WithDeadline(r, requestTimeout)
	if err != nil {
		api.Fail(w, err)
		return
	}
	defer cancel()
	bounded := r.WithContext(ctx)
	caller, err := l.gate.Identify(bounded)
	if err != nil {
		l.refuse(w, r, err)
		return
	}
	defer httpguard.Authorized(r)()
	if caller.Reader && !route.Readers {
		api.Fail(w, access.ErrReadsTablesOnly)
		return
	}
	req := l.requestOf(caller, httpguard.RemoteHost(r))
	req.Request = bounded
	result, err := route.Handle(req)
	cancel()
	if stream, ok := result.(api.Stream); ok && err == nil {
		c.streams.Serve(w, r, stream, caller.Valid)
		return
	}
	if handler, ok := result.(http.Handler); ok && err == nil {
		handler.ServeHTTP(w, r)
		return
	}
	api.Respond(w, result, err)
}

// requestOf returns the rights of a caller at an IP address, in a request that lacks its HTTP part.
func (l *gatedLog) requestOf(caller access.Caller, host string) *api.Request {
	asProcess := caller.Owner || caller.Reader || l.As == nil
	req := &api.Request{Principal: caller.Principal, Reader: caller.Reader, Cluster: l.Cluster, Unrestricted: asProcess || l.NoACLs}
	// A process that is anonymous, or whose log has no ACLs, has no rights to lend.
	req.Borrowed = asProcess && !l.NoACLs && !(l.As == nil && l.Anonymous)
	if !asProcess {
		req.Cluster = l.As(caller.Principal, host)
	}
	req.Registry = func() codec.Registry { return l.registryFor(req) }
	return req
}

func (l *gatedLog) registryFor(r *api.Request) codec.Registry {
	switch {
	case l.Registry == nil:
		return nil
	case r.Unrestricted:
		return l.Registry(nil)
	}
	return l.Registry(r.Cluster)
}

// unknownOperation replaces http.ServeMux's plain-text 404 and 405.
func (c *Console) unknownOperation(w http.ResponseWriter, r *http.Request) {
	allowed := slices.DeleteFunc([]string{"GET", "POST", "PUT", "PATCH", "DELETE"}, func(method string) bool {
		_, pattern := c.mux.Handler(&http.Request{Method: method, URL: r.URL})
		return pattern == anyOperation
	})
	if len(allowed) == 0 {
		api.Fail(w, api.Errorf(http.StatusNotFound, "unknown path %.200q; /v1/openapi.json lists the API", r.URL.Path))
		return
	}
	refuseMethod(w, r, allowed...)
}

func refuseMethod(w http.ResponseWriter, r *http.Request, allowed ...string) {
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	api.Fail(w, api.Errorf(http.StatusMethodNotAllowed, "%.200q does not take %.20s; use %s", r.URL.Path, r.Method, strings.Join(allowed, " or ")))
}

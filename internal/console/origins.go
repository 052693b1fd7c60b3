package console

import (
	"net/http"
	"slices"

	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/net/httpguard"
)

// allowsOrigin reports whether a page of Options.AllowedOrigins asks for a query or a table.
func (c *Console) allowsOrigin(r *http.Request) bool {
	if !slices.Contains(c.options.AllowedOrigins, r.Header.Get("Origin")) || !httpguard.CrossOrigin(r) ||
		r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodOptions {
		return false
	}
	_, pattern := c.mux.Handler(&http.Request{Method: http.MethodGet, URL: r.URL})
	return c.readerRoutes[pattern]
}

// serveOrigin lets an allowed page read the response (CORS). It ignores cookies: a browser also sends
// them for another port or subdomain, whose page would act as whoever is logged in to the console.
func (c *Console) serveOrigin(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	h.Set("Vary", "Origin")
	if r.Method == http.MethodOptions {
		h.Set("Access-Control-Allow-Headers", "Authorization, Cache-Control")
		h.Set("Access-Control-Max-Age", "600")
		w.WriteHeader(http.StatusNoContent)
		return
	}
	h.Set("Access-Control-Expose-Headers", queries.NotesHeader+", Retry-After")
	r = r.Clone(r.Context())
	r.Header.Del("Cookie")
	c.mux.ServeHTTP(w, r)
}

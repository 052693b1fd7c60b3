package access

import (
	"crypto/x509"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/millrace/millrace/console/internal/api"
)

// CheckHost defeats DNS rebinding: a request must name this machine, or a host of the server's
// certificate. certificate is nil without TLS.
func CheckHost(r *http.Request, certificate func() *x509.Certificate) error {
	host := (&url.URL{Host: r.Host}).Hostname()
	ip, _ := netip.ParseAddr(host)
	if host == "localhost" || ip.IsLoopback() || certificate != nil && certificate().VerifyHostname(host) == nil {
		return nil
	}
	return api.Errorf(http.StatusForbidden, "the console is not served as %.100q; use localhost or a name in --admin-tls-cert", host)
}

// CheckOrigin rejects what a browser requests for another origin's page. Unlike
// http.CrossOriginProtection it covers GET, which can start a search of a whole topic.
func CheckOrigin(r *http.Request) error {
	site, origin := r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")
	_, host, _ := strings.Cut(origin, "://")
	if site == "same-origin" || (site == "" || site == "none") && (origin == "" || host == r.Host) {
		return nil
	}
	return api.Errorf(http.StatusForbidden, "the request comes from a page of another origin; open the console itself")
}

// proxied reports whether a request declares that it has passed a proxy. Its caller can then be
// on any machine, although the connection is local.
func proxied(r *http.Request) bool {
	return slices.ContainsFunc([]string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip"},
		func(name string) bool { return r.Header.Get(name) != "" })
}

// Package httpguard holds the checks that the node's HTTP servers share: where a request comes from,
// how many passwords are being checked, and how many connections are open.
package httpguard

import (
	"cmp"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// RemoteHost returns the caller's IP address.
func RemoteHost(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return cmp.Or(host, "unknown")
}

// Host returns the host that a request names, and whether it is this machine. A server on loopback that
// gets another name may be the victim of DNS rebinding.
func Host(r *http.Request) (host string, local bool) {
	host = (&url.URL{Host: r.Host}).Hostname()
	return host, Local(host)
}

// Local reports whether a host, without a port, is this machine.
func Local(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return host == "localhost" || ip.IsLoopback()
}

// OverLoopback reports whether a request's connection comes from this machine's loopback interface.
func OverLoopback(r *http.Request) bool { return Local(RemoteHost(r)) }

// FromOutside reports whether a request may come from another machine, for a handler that does not know its listener.
func FromOutside(r *http.Request) bool {
	_, local := Host(r)
	return !local || !OverLoopback(r)
}

// CrossOrigin reports whether a browser sends the request for another origin's page. Unlike
// http.CrossOriginProtection it covers GET.
func CrossOrigin(r *http.Request) bool {
	site, origin := r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")
	_, host, _ := strings.Cut(origin, "://")
	own := site == "same-origin" || (site == "" || site == "none") && (origin == "" || host == r.Host)
	return !own
}

// Proxied reports whether a request declares that it has passed a proxy. Its caller can then be
// on any machine, although the connection is local.
func Proxied(r *http.Request) bool {
	return slices.ContainsFunc([]string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip"},
		func(name string) bool { return r.Header.Get(name) != "" })
}

package access

import (
	"crypto/x509"
	"net/http"

	"github.com/millrace/millrace/console/internal/api"
	"github.com/millrace/millrace/internal/httpguard"
)

// CheckHost defeats DNS rebinding: a request must name this machine, or a host of the server's
// certificate. certificate is nil without TLS.
func CheckHost(r *http.Request, certificate func() *x509.Certificate) error {
	host, local := httpguard.Host(r)
	if local || certificate != nil && certificate().VerifyHostname(host) == nil {
		return nil
	}
	return api.Errorf(http.StatusForbidden, "the console is not served as %.100q; use localhost or a name in --admin-tls-cert", host)
}

// CheckOrigin rejects what a browser requests for another origin's page. That includes GET, which can
// start a search of a whole topic.
func CheckOrigin(r *http.Request) error {
	if httpguard.CrossOrigin(r) {
		return api.Errorf(http.StatusForbidden, "the request comes from a page of another origin; open the console itself, or for queries and tables name the page in --admin-allow-origin")
	}
	return nil
}

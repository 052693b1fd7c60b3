package access

import (
	"crypto/x509"
	"net/http"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/net/httpguard"
)

// CheckHost defeats DNS rebinding: a request must name this machine, or a host of the server's
// certificate. certificate is nil without TLS, and hosts tells the user which names it has.
func CheckHost(r *http.Request, certificate func() *x509.Certificate, hosts string) error {
	host, local := httpguard.Host(r)
	if local || certificate != nil && certificate().VerifyHostname(host) == nil {
		return nil
	}
	return api.Errorf(http.StatusForbidden, "the console is not served as %.100q; use localhost or %s", host, hosts)
}

// CheckOrigin rejects what a browser requests for another origin's page. That includes GET, which can
// start a search of a whole topic. otherwise ends the message with a further remedy, if there is one.
func CheckOrigin(r *http.Request, otherwise string) error {
	if httpguard.CrossOrigin(r) {
		return api.Errorf(http.StatusForbidden, "the request comes from a page of another origin; open the console itself%s", otherwise)
	}
	return nil
}

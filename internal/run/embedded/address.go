package embedded

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"

	"github.com/millrace/millrace/internal/net/httpguard"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// minTokenLength puts a random token beyond guessing, which the console does not throttle.
const minTokenLength = 16

// address is where a replica's Handler is served. The zero value is that of a replica without Advertise.
type address struct {
	url   string // without the token
	host  string
	token string // logs in to the console of every replica; "" if there is none
}

// parseAddress checks Options.Advertise. anonymous is set if the log needs no login. The errors leave the URL out,
// which can hold a secret.
func parseAddress(text string, anonymous bool) (a address, err error) {
	if text == "" {
		return a, nil
	}
	u, err := url.Parse(text)
	hasUser := err == nil && u.User != nil
	if err == nil {
		a.token, _ = u.User.Password()
		u.User = nil
		a.url, a.host = pipeview.Base(u.String()), u.Hostname()
	}
	const withToken = "https://:TOKEN@HOST:PORT, with the same token for all replicas; create one with: openssl rand -hex 32"
	switch {
	case a.url == "" || net.ParseIP(a.host).IsUnspecified():
		return a, errors.New("the URL of Advertise must be https://HOST:PORT, or http:// on loopback, with this replica's own host and then the path of its Handler, if any")
	case hasUser && len(a.token) < minTokenLength:
		return a, fmt.Errorf("the token of Advertise must have at least %d characters: write %s", minTokenLength, withToken)
	case a.token == "" && (a.exposed() || !anonymous):
		return a, errors.New("replicas need a login to each other, beyond loopback or if the brokers need one: give Advertise a URL like " + withToken)
	}
	return a, nil
}

// exposed reports whether other machines can reach the address.
func (a address) exposed() bool { return a.url != "" && !httpguard.Local(a.host) }

// readToken returns the token with which replicas read at a URL, or "" if they have none. Any member of the pipeline's
// group can claim an address, so a token that is sent there must be worthless elsewhere.
func (a address) readToken(at string) string {
	if a.token == "" {
		return ""
	}
	mac := hmac.New(sha256.New, []byte(a.token))
	mac.Write([]byte(at))
	return hex.EncodeToString(mac.Sum(nil))
}

// names implements console.Options.Certificate. The program keeps its certificate, so the advertised host stands in for its names.
func (a address) names() *x509.Certificate {
	if ip := net.ParseIP(a.host); ip != nil {
		return &x509.Certificate{IPAddresses: []net.IP{ip}}
	}
	return &x509.Certificate{DNSNames: []string{a.host}}
}

// checkHost defeats DNS rebinding, through which a page in a local browser could read health and metrics.
func (a address) checkHost(r *http.Request) error {
	if host, local := httpguard.Host(r); local || a.url != "" && host == a.host || !httpguard.OverLoopback(r) {
		return nil
	}
	return errors.New("over loopback, this handler only serves requests to localhost or to the host of Advertise")
}

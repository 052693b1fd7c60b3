package webhook

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
)

// maxExcerpt is the number of characters of an answer that an error row repeats.
const maxExcerpt = 200

// answer is the receiver's response to a request.
type answer struct {
	status     int
	retryAfter string
	text       string
	sent       *secrets // with the request
	urlOfRows  bool     // the URL has values from the rows
}

func (a answer) String() string {
	return strings.TrimSpace(fmt.Sprintf("the receiver answers %d %s", a.status, http.StatusText(a.status)))
}

func (a answer) accepted() bool { return a.status/100 == 2 }

// inDoubt reports whether the receiver may still be working on the request, since a proxy has answered in its place.
func (a answer) inDoubt() bool {
	return a.status == http.StatusBadGateway || a.status == http.StatusGatewayTimeout
}

// failure returns the outage or wrong setup that the answer shows, or nil if it judges the rows. overlaps is set if the
// receiver may still be working on an earlier attempt.
func (a answer) failure(overlaps bool) error {
	if a.urlOfRows && slices.Contains([]int{http.StatusNotFound, http.StatusGone, http.StatusRequestURITooLong}, a.status) {
		return nil // one row with an unknown value must not hold up all others
	}
	switch a.status {
	case http.StatusConflict:
		if overlaps || a.retryAfter != "" { // so receivers answer an Idempotency-Key that is in progress
			return connectors.Transient(fmt.Errorf("%v, as if it were still working on an earlier attempt", a))
		}
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusProxyAuthRequired:
		// A receiver also answers these while it is deployed, or while its secret is rotated.
		return connectors.Transient(fmt.Errorf("%v; check url, headers and secret", a))
	case http.StatusRequestTimeout, http.StatusMisdirectedRequest, http.StatusTooEarly, http.StatusTooManyRequests:
		return connectors.Transient(fmt.Errorf("%v", a))
	case http.StatusMethodNotAllowed, http.StatusGone, http.StatusRequestURITooLong, http.StatusUpgradeRequired:
		return &connectors.SetupError{Problem: a.String(), Fix: "set url to an address that takes POST requests"}
	case http.StatusUnsupportedMediaType, http.StatusRequestHeaderFieldsTooLarge:
		return &connectors.SetupError{Problem: a.String(), Fix: "set format and headers to what it takes"}
	}
	switch a.status / 100 {
	case 2, 4:
		return nil
	case 3:
		return &connectors.SetupError{Problem: a.String() + ", and a redirect can lose the rows", Fix: "set url to the final address"}
	}
	return connectors.Transient(fmt.Errorf("%v", a))
}

// pause returns how long the receiver asks to be left alone.
func (a answer) pause(now time.Time) time.Duration {
	return netconf.RetryAfter(a.retryAfter, now)
}

// rejection returns the error of the rows that the answer rejects.
func (a answer) rejection() error {
	text := strings.TrimSpace(a.text)
	switch {
	case text == "":
		return fmt.Errorf("%v", a)
	case a.sent.repeatsSecret(text):
		return fmt.Errorf("%v; its text is left out because it repeats part of url or headers, which may be secret", a)
	}
	return fmt.Errorf("%v: %.*q", a, maxExcerpt, text)
}

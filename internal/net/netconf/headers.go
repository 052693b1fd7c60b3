package netconf

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// MaxRetryAfter keeps a wrong date or clock from pausing a client for days.
const MaxRetryAfter = time.Hour

var (
	headerName  = regexp.MustCompile("^[-!#$%&'*+.^_`|~0-9A-Za-z]+$")
	headerValue = regexp.MustCompile(`^[^\x00-\x08\x0a-\x1f\x7f]*$`)
	framing     = []string{"Content-Length", "Host", "Transfer-Encoding"}
)

// PlanHeaders reads a mapping of request headers. own lists those that the sender, such as "sink", sets itself.
func PlanHeaders(v spec.Value, sender string, own ...string) (http.Header, error) {
	header := http.Header{}
	for _, h := range v.Map {
		switch name := http.CanonicalHeaderKey(h.Key); {
		case !headerName.MatchString(name):
			return nil, spec.Errorf(h.Pos, "header", "this cannot be the name of a header; write {Name: value}") // it may hold the value
		case slices.Contains(framing, name), slices.Contains(own, name):
			return nil, spec.Errorf(h.Pos, "header", "the %s sets the header %s itself", sender, h.Key)
		case !headerValue.MatchString(h.Value.Text):
			return nil, spec.Errorf(h.Pos, "header", "the value of the header %s has a line break or another control character", h.Key)
		}
		header.Add(h.Key, h.Value.Text)
	}
	return header, nil
}

// RetryAfter reads that header, which has seconds or a date. It returns 0 for anything else.
func RetryAfter(text string, now time.Time) time.Duration {
	if at, err := http.ParseTime(text); err == nil {
		return min(max(at.Sub(now), 0), MaxRetryAfter)
	}
	seconds, _ := strconv.ParseUint(text, 10, 31)
	return min(time.Duration(seconds)*time.Second, MaxRetryAfter)
}

package httpsource

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
)

// The syntax of the header Link, by RFC 8288: targets, each followed by parameters whose values can be quoted.
const parameterSyntax = `\s*;\s*([^\s=;,]+)\s*(?:=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s;,]*)))?`

var (
	linkForm      = regexp.MustCompile(`<([^>]*)>((?:` + parameterSyntax + `)*)`)
	parameterForm = regexp.MustCompile(parameterSyntax)
)

var errOtherOrigin = &connectors.SetupError{Problem: "the link to the next page leads to another scheme, host or port", Fix: "write `url` with the address that the server has in its links, or ask for the pages by a parameter with `next_page`"}

// nextPage returns the target of the link with rel="next", or nil.
func nextPage(page *url.URL, headers []string) (*url.URL, error) {
	for _, link := range linkForm.FindAllStringSubmatch(strings.Join(headers, ","), -1) {
		if isNext(link[2]) {
			return resolve(page, link[1])
		}
	}
	return nil, nil
}

// resolve returns the target of a link. It must have the origin of page, since it gets the same credentials.
func resolve(page *url.URL, link string) (*url.URL, error) {
	next, err := page.Parse(link)
	if err != nil || origin(next) != origin(page) {
		return nil, errOtherOrigin
	}
	next.User = page.User
	next.RawQuery = strings.ReplaceAll(next.RawQuery, " ", "%20") // Parse keeps spaces, which a request cannot have
	return next, nil
}

func isNext(parameters string) bool {
	for _, p := range parameterForm.FindAllStringSubmatch(parameters, -1) {
		if strings.EqualFold(p[1], "rel") {
			return slices.Contains(strings.Fields(strings.ToLower(p[2]+p[3])), "next")
		}
	}
	return false
}

func origin(u *url.URL) [3]string {
	port := "80"
	if u.Scheme == "https" {
		port = "443"
	}
	return [3]string{u.Scheme, strings.ToLower(u.Hostname()), cmp.Or(u.Port(), port)}
}

package httpsource

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/spec"
)

// The ways to ask for the next page. All except onePage are keys of next_page.
const (
	byURL    = "url"
	byCursor = "cursor"
	byLast   = "last"
	byNumber = "number"
	byOffset = "offset"
	onePage  = "none"
)

var pagingField = spec.Field{Name: "next_page", Type: spec.Mapping, Scalar: byURL,
	Doc: "how to ask for the next page, if the answer does not have its URL; `none` reads only the first", Fields: []spec.Field{
		{Name: byURL, Type: spec.String, Example: "links.next", Doc: "the member that holds the next page's URL"},
		{Name: byCursor, Type: spec.String, Example: "meta.next_cursor", Doc: "the member whose value is sent as `parameter`"},
		{Name: byLast, Type: spec.String, Example: "id", Doc: "the member of a page's last row whose value is sent as `parameter`"},
		{Name: "parameter", Type: spec.String, Example: "after", Doc: "the parameter of the URL for `cursor` or `last`"},
		{Name: byNumber, Type: spec.String, Example: "page", Doc: "the parameter that counts pages"},
		{Name: byOffset, Type: spec.String, Example: "offset", Doc: "the parameter that counts rows"},
		{Name: "first", Type: spec.Int, Min: "0", Doc: "the number of the first page, which defaults to 1, or the offset of the first row, which defaults to 0"},
	}}

// plainName matches the names that YAML takes without quotes.
var plainName = regexp.MustCompile(`^[A-Za-z_][\w.]*$`)

// paging is the option next_page. The zero value follows the URL that an answer has in a usual place.
type paging struct {
	way               string
	member, parameter string
	first             int64
}

func planPaging(v spec.Value, isJSON bool) (p paging, err error) {
	if !v.Set {
		return p, nil
	}
	ways := slices.DeleteFunc([]string{byURL, byCursor, byLast, byNumber, byOffset}, func(way string) bool { return v.Sub.Get(way).Text == "" })
	if len(ways) != 1 {
		return p, spec.Errorf(v.Pos, "conflict", "next_page takes one of url, cursor, last, number and offset")
	}
	p = paging{way: ways[0], member: v.Sub.Get(ways[0]).Text, parameter: v.Sub.Get("parameter").Text}
	first := v.Sub.Get("first")
	switch {
	case (p.way == byCursor || p.way == byLast) != (p.parameter != ""):
		err = spec.Errorf(v.Pos, "conflict", "cursor and last need parameter, and the other keys of next_page take none")
	case p.counts():
		p = paging{way: p.way, parameter: p.member, first: first.Int}
		if !first.Set {
			p.first = p.usualFirst()
		}
	case first.Set:
		err = spec.Errorf(first.Pos, "conflict", "first applies only to number and offset")
	case p.way == byURL && p.member == onePage:
		p = paging{way: onePage}
	case !isJSON:
		err = spec.Errorf(v.Pos, "format", "%s names a member of JSON; for other formats, next_page takes number or offset", p.way)
	}
	return p, err
}

func (p paging) counts() bool { return p.way == byNumber || p.way == byOffset }

func (p paging) usualFirst() int64 {
	if p.way == byNumber {
		return 1
	}
	return 0
}

// String returns the option as a pipeline's file has it.
func (p paging) String() string {
	quote := func(name string) string {
		if plainName.MatchString(name) {
			return name
		}
		return strconv.Quote(name)
	}
	text := p.way + ": " + quote(cmp.Or(p.member, p.parameter))
	if p.counts() && p.first != p.usualFirst() {
		text += fmt.Sprint(", first: ", p.first)
	} else if p.way == byCursor || p.way == byLast {
		text += ", parameter: " + quote(p.parameter)
	}
	return "next_page: {" + text + "}"
}

// following returns the URL of the page after a, or nil if a gives none.
func (p paging) following(a *answer) (*url.URL, error) {
	var value string
	switch p.way {
	case byURL, byCursor:
		if value = cursorOf(a.member(p.member)); value != "" && p.way == byURL {
			return resolve(a.url, value)
		}
		if u, err := url.Parse(value); err == nil && u.Query().Has(p.parameter) {
			value = u.Query().Get(p.parameter)
		}
	case byLast:
		if len(a.rows) == 0 {
			break
		}
		last := a.rows[len(a.rows)-1]
		for name := range strings.SplitSeq(p.member, ".") {
			last = member(last, name)
		}
		if value = textOf(last); value == "" {
			return nil, &connectors.SetupError{Problem: "a page's last row has no " + p.member, Fix: "check `last` in `next_page`"}
		}
	case byNumber:
		value = fmt.Sprint(p.position(a.url) + 1)
	case byOffset:
		if len(a.rows) > 0 {
			value = fmt.Sprint(p.position(a.url) + int64(len(a.rows)))
		}
	}
	if value == "" {
		return nil, nil
	}
	// The other parameters keep their order and spelling.
	kept := slices.DeleteFunc(strings.Split(a.url.RawQuery, "&"), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		name, _ = url.QueryUnescape(name)
		return pair == "" || name == p.parameter
	})
	next := *a.url
	next.RawQuery = strings.Join(append(kept, url.Values{p.parameter: {value}}.Encode()), "&")
	return &next, nil
}

// position returns the number or offset that a URL asks for.
func (p paging) position(u *url.URL) int64 {
	if n, err := strconv.ParseInt(u.Query().Get(p.parameter), 10, 64); err == nil {
		return n
	}
	return p.first
}

// next returns the URL of the page after a, or nil if a is the last. The poll has that many rows, including a's.
func (p paging) next(a *answer, rows int) (next *url.URL, err error) {
	if p.way == "" {
		if next, err = nextPage(a.url, a.links); next != nil || err != nil {
			return next, err
		}
		p = paging{way: byURL, member: a.nextURL}
	}
	if p.way == onePage || a.saysLast || p.counts() && p.isLast(a, rows) {
		return nil, nil
	}
	return p.following(a)
}

// isLast reports whether counted pages end with a. Any sign of more rows prevails over a sign of the end.
func (p paging) isLast(a *answer, rows int) bool {
	switch {
	case a.saysMore, p.way == byNumber && p.position(a.url)-p.first+1 < a.pages.n:
		return false
	case int64(rows) < a.total.n:
		return len(a.rows) == 0
	}
	// A total that equals the page's rows may count only those.
	return len(a.rows) == 0 || a.emptyNext || a.pages.n > 0 && p.way == byNumber || a.total.n > int64(len(a.rows)) || a.total.n > 0 && !a.total.vague
}

package httpsource

import (
	"bytes"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/text/jsonscan"
)

// maxEnvelopeDepth is the depth down to which next_page can name a member.
const maxEnvelopeDepth = 8

// The names that APIs give to facts about their pages, as word returns them. Vague names also have other meanings.
var (
	containerName  = regexp.MustCompile(`meta|pag|link|cursor|^(info|next|result|response)`)
	nextName       = regexp.MustCompile(`^(odata)?next(page|records|results?)?(url|uri|link|href|path|token|cursor|cursormark|marker|key|id|offset|start|number|after|startingafter)?$|^(next)?continu(e|ation|ationtoken)$`)
	vagueNextName  = regexp.MustCompile(`^((end|after)?cursor|after|offset|pagetoken|marker|bookmark)$`)
	moreName       = regexp.MustCompile(`^(has|is)?(more(pages|results|items|data|records)?|next(page)?)$`)
	lastName       = regexp.MustCompile(`^(is)?last(page)?$`)
	totalName      = regexp.MustCompile(`^(total(count|results?|items|elements|entries|records|rows|size|hits)|odatacount|numfound|nbhits)$`)
	vagueTotalName = regexp.MustCompile(`^(total|count)$`)
	pagesName      = regexp.MustCompile(`^((total|nb|num)pages|lastpage|pagecount)$`)
	numberName     = regexp.MustCompile(`^((current)?page(number|num|no|index)?|number)$`)
	offsetName     = regexp.MustCompile(`^(offset|skip|start(at|index)?)$`)
	sizeName       = regexp.MustCompile(`^(limit|(items)?perpage|pagesize|maxresults)$`)
	urlForm        = regexp.MustCompile(`^(https?://|\.{0,2}/|[\w./-]*\?.*=)`)
)

// An answer is one page, with what its headers and the JSON around its rows say about other pages.
type answer struct {
	url     *url.URL
	links   []string // the Link headers
	etag    string
	rows    [][]byte
	members []namedValue // of the envelope, outside the rows

	saysMore, saysLast bool   // by a member such as has_more
	flag               string // the name of that member, if it says more
	emptyNext          bool   // a member such as next is null or empty
	sized              bool   // it states the size of a page
	nextURL            string // the member that holds the next page's URL
	cursors            []fact // the members that may hold a cursor
	total, pages       fact   // of the whole list
	number, offset     fact   // of this page
}

// namedValue is a JSON value under the names that lead to it, joined by dots.
type namedValue struct {
	name  string
	value []byte
}

// fact is a member with a usual name. The zero value is an absent one.
type fact struct {
	name  string
	n     int64
	vague bool
}

// readAnswer describes a page that split has accepted, and has divided into records.
func (p *poller) readAnswer(at *url.URL, header http.Header, body []byte, records []connectors.IntakeRecord) *answer {
	a := &answer{url: at, links: header.Values("Link"), etag: header.Get("ETag"), rows: make([][]byte, len(records))}
	for i, r := range records {
		a.rows[i] = r.Value
	}
	for _, name := range []string{"X-Total-Count", "X-Total", "X-WP-Total"} {
		if n, err := strconv.ParseInt(header.Get(name), 10, 64); err == nil {
			a.total = fact{name: name, n: n}
		}
	}
	body = bytes.TrimSpace(body)
	if !p.body.isJSON() || jsonscan.ValidEnd(body, 0) != len(body) {
		return a
	}
	a.flatten("", body, maxEnvelopeDepth)
	list := p.list
	isColumn := func(name string) bool { return p.list == "" && p.body.schema.Find(name) != nil }
	if i := slices.IndexFunc(a.members, func(m namedValue) bool { return isColumn(m.name) && m.value[0] == '[' }); i >= 0 && !p.table {
		list = a.members[i].name // the page is one row, for unnest
	}
	if list == "" {
		return a
	}
	if array := a.member(list); p.body.path == nil && bytes.HasPrefix(array, []byte("[")) {
		a.rows = nil
		_ = eachElement(array, func(row []byte) error { a.rows = append(a.rows, row); return nil })
	}
	for _, m := range a.members {
		if names := strings.Split(m.name, "."); !isColumn(names[0]) && isAboutList(names, strings.Split(list, ".")) {
			a.note(m, names)
		}
	}
	a.saysLast = a.saysLast && !a.saysMore
	return a
}

// flatten adds the members of a valid value. In a list of links, the relation is an element's name.
func (a *answer) flatten(prefix string, object []byte, depth int) {
	for name, value := range members(object) {
		m := namedValue{prefix + string(name), value}
		a.members = append(a.members, m)
		if value[0] == '[' && strings.HasPrefix(word(string(name)), "link") {
			_ = eachElement(value, func(link []byte) error {
				if textOf(member(link, "rel"))+textOf(member(link, "relation")) == "next" {
					a.flatten(m.name+".next.", link, 1)
				}
				return nil
			})
		} else if depth > 1 {
			a.flatten(m.name+".", value, depth-1)
		}
	}
}

// isAboutList reports whether a member stands beside the list or above it, directly or in objects such as meta.
func isAboutList(names, list []string) bool {
	for i, name := range names[:len(names)-1] {
		if (i >= len(list) || name != list[i]) && name != "@odata" && !containerName.MatchString(word(name)) {
			return false
		}
	}
	return true
}

// note records what a member says about pages, if it has a usual name.
func (a *answer) note(m namedValue, names []string) {
	name, text := word(names[len(names)-1]), textOf(m.value)
	if len(names) > 1 && nextName.MatchString(word(names[len(names)-2])+name) {
		name = word(names[len(names)-2]) + name
	}
	n, err := strconv.ParseInt(text, 10, 64)
	found := fact{name: m.name, n: n}
	switch isTrue, isFalse := string(m.value) == "true", string(m.value) == "false"; {
	case m.value[0] == '{' || m.value[0] == '[':
	case isTrue && moreName.MatchString(name), isFalse && lastName.MatchString(name):
		a.saysMore = true
		a.flag = m.name
	case isFalse && moreName.MatchString(name), isTrue && lastName.MatchString(name):
		a.saysLast = true
	case nextName.MatchString(name) && cursorOf(m.value) == "":
		a.emptyNext = true
	case nextName.MatchString(name):
		a.cursors = slices.Insert(a.cursors, 0, found)
		isAbsolute := strings.HasPrefix(text, "http://") || strings.HasPrefix(text, "https://")
		isOpaque := strings.HasSuffix(name, "token") || strings.Contains(name, "cursor") // Base64 can begin with a slash
		if isAbsolute || a.nextURL == "" && !isOpaque && urlForm.MatchString(text) {
			a.nextURL = m.name
		}
	case vagueNextName.MatchString(name) && text != "" && (err != nil || name != "offset"):
		a.cursors = append(a.cursors, fact{name: m.name, vague: true})
	case err != nil:
	case totalName.MatchString(name):
		a.total = found
	case vagueTotalName.MatchString(name) && (a.total.name == "" || a.total.vague && n > a.total.n):
		a.total = fact{m.name, n, true}
	case pagesName.MatchString(name), name == "pages":
		a.pages = fact{m.name, n, name == "pages" || name == "pagecount"}
	case numberName.MatchString(name):
		a.number = found
	case offsetName.MatchString(name):
		a.offset = found
	case sizeName.MatchString(name):
		a.sized = true
	}
}

// member returns the value of a member of the envelope, or nil.
func (a *answer) member(name string) []byte {
	if i := slices.IndexFunc(a.members, func(m namedValue) bool { return m.name == name }); i >= 0 {
		return a.members[i].value
	}
	return nil
}

// word returns the letters of a name in lower case, so that next_page and nextPage are equal.
func word(name string) string {
	return strings.Map(func(c rune) rune {
		if c < 'a' || c > 'z' {
			return -1
		}
		return c
	}, strings.ToLower(name))
}

// textOf returns a valid string or number as text, and "" for any other value.
func textOf(value []byte) string {
	switch {
	case len(value) == 0 || strings.IndexByte("[{tfn", value[0]) >= 0:
		return ""
	case value[0] == '"':
		value, _, _ = jsonscan.Unescape(nil, value, 1)
	}
	return string(value)
}

// cursorOf is like textOf, but also returns "" for the numbers with which APIs mark the last page.
func cursorOf(value []byte) string {
	if string(value) == "0" || string(value) == "-1" {
		return ""
	}
	return textOf(value)
}

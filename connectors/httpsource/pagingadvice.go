package httpsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
)

// maxProbes bounds the requests with which a refusal finds its remedy.
const maxProbes = 16

var (
	nextPrefix = regexp.MustCompile(`^(?i:next)[_-]?`)
	fileName   = regexp.MustCompile(`^[\w/-]+(/\d+|\.json)$`) // a relative URL, or a cursor
)

// refuseUnread returns an error if the only page of a poll shows that there are more. The error has the next_page that reads them.
//
// An answer does not name the parameter that takes its cursor, so probes try the usual names. A poll never uses their result:
// a parameter that happens to give other rows may still skip some.
func (p *poller) refuseUnread(ctx context.Context, s *session, a *answer) error {
	sign, vague := a.signOfMore()
	// A server cuts its pages at a round size, or at the one that the URL asks for.
	n := len(a.rows)
	isFull := n > 0 && (n%10 == 0 || n == 25 || strings.Contains(a.url.RawQuery+"&", fmt.Sprintf("=%d&", n)))
	vague = vague && !isFull
	if sign == "" || vague && s.harmless == sign {
		return nil
	}
	guesses := a.guesses()
	found, err := p.probe(ctx, s, a, guesses[:min(len(guesses), maxProbes)])
	fix := fmt.Sprintf("add `%v` to http_poll", found)
	switch {
	case err != nil:
		return err
	case found.way != "":
	case a.nextURL != "":
		return errOtherOrigin
	case vague:
		s.harmless = sign
		return nil
	default:
		fix = fmt.Sprintf("add `%v` to http_poll, with the parameter that the API's manual names", guesses[0])
	}
	return &connectors.SetupError{
		Problem: fmt.Sprintf("%s in the answer shows that more pages follow, but the answer has no URL of the next page on this server", sign),
		Fix:     fix + "; to read only this page, add `next_page: none`"}
}

// probe returns the first guess that leads to a page of other rows, or the zero value.
func (p *poller) probe(ctx context.Context, s *session, first *answer, guesses []paging) (paging, error) {
	known := p.identities(first.rows)
	isNew := func(at *url.URL) (bool, error) {
		a, err := p.fetchPage(ctx, s, at, "", &poll{})
		busy, isBusy := errors.AsType[*busyError](err)
		if errors.Is(err, connectors.ErrTransient) && (!isBusy || busy.status != http.StatusInternalServerError) { // a wrong parameter can cause a 500
			return false, err
		}
		return a != nil && len(a.rows) > 0 && !slices.ContainsFunc(a.rows, func(row []byte) bool { return known[p.identity(row)] }), ctx.Err()
	}
	if changes, err := isNew(first.url); changes || err != nil { // then every guess would seem right
		return paging{}, err
	}
	for _, guess := range guesses {
		if next, _ := guess.following(first); next != nil {
			if ok, err := isNew(next); ok || err != nil {
				return guess, err
			}
		}
	}
	return paging{}, nil
}

// signOfMore returns what suggests that a first page is not the last, or "". A vague sign can have another meaning.
func (a *answer) signOfMore() (sign string, vague bool) {
	isPaged := a.sized || a.offset.name != "" || a.number.name != ""
	switch {
	case a.saysLast:
	case len(a.cursors) > 0 && !a.cursors[0].vague:
		return a.cursors[0].name, false
	case a.saysMore:
		return a.flag, false
	case a.emptyNext:
	case a.total.n > int64(len(a.rows)):
		return a.total.name, a.total.vague && !isPaged
	case a.pages.n > 1:
		return a.pages.name, a.pages.vague && !isPaged
	case len(a.cursors) > 0 && a.total.name == "":
		return a.cursors[0].name, true
	}
	return "", false
}

// guesses returns the values of next_page that may suit a first page, the likeliest first.
func (a *answer) guesses() (all []paging) {
	add := func(p paging, parameters ...string) {
		for _, p.parameter = range parameters {
			if p.parameter != "" && !slices.Contains(all, p) {
				all = append(all, p)
			}
		}
	}
	leaf := func(f fact) string { return f.name[strings.LastIndexByte(f.name, '.')+1:] }
	if len(a.cursors) > 0 {
		f := a.cursors[0]
		cursor := paging{way: byCursor, member: cmp.Or(a.nextURL, f.name)}
		if u, err := url.Parse(textOf(a.member(a.nextURL))); err == nil {
			for _, name := range slices.Sorted(maps.Keys(u.Query())) {
				if u.Query().Get(name) != a.url.Query().Get(name) {
					add(cursor, name)
				}
			}
		}
		if a.nextURL == "" && fileName.MatchString(textOf(a.member(f.name))) {
			all = append(all, paging{way: byURL, member: f.name})
		}
		if short := nextPrefix.ReplaceAllString(leaf(f), ""); short != "" {
			add(cursor, strings.ToLower(short[:1])+short[1:], leaf(f))
		}
		add(cursor, "cursor", "after", "page", "page_token", "pageToken", "start_cursor", "pagination_token", leaf(f), "offset", "token")
	}
	if a.offset.name != "" {
		add(paging{way: byOffset, first: a.first(a.offset, leaf(a.offset), 0)}, leaf(a.offset), "offset")
	}
	if a.number.name != "" {
		add(paging{way: byNumber, first: a.first(a.number, "page", 1)}, "page", leaf(a.number), "page_number", "page[number]")
	}
	if a.saysMore && len(a.rows) > 0 {
		add(paging{way: byLast, member: "id"}, "starting_after", "after", "after_id", "since_id")
	}
	add(paging{way: byOffset}, "offset", "skip")
	if !a.url.Query().Has("page") {
		add(paging{way: byNumber}, "page") // before the usual first, which would skip a page here
	}
	add(paging{way: byNumber, first: 1}, "page")
	return all
}

// first returns the position that a page states for itself, if that is where the list begins, and otherwise the usual one.
func (a *answer) first(stated fact, parameter string, usual int64) int64 {
	if stated.n == 0 || stated.n == 1 && !a.url.Query().Has(parameter) {
		return stated.n
	}
	return usual
}

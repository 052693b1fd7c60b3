package httpsource

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strconv"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
)

// A walk reads the pages of one poll.
//
//  1. It requests no URL twice, and none of another origin.
//  2. It fails unless the last page is known to be the last, so a wrong next_page cannot shorten a poll.
//  3. An empty page does not end it while that page has a new URL or cursor: servers that filter leave such pages.
type walk struct {
	*poller
	session *session
	got     *poll

	first, last *answer
	pages, rows int
	unstable    bool // the total has changed
}

// from reads the pages after the first, whose rows the poll has already.
func (w *walk) from(ctx context.Context, a *answer) error {
	seen := map[string]bool{}
	for {
		seen[a.url.String()] = true
		next, err := w.add(ctx, a)
		switch {
		case err != nil:
			return err
		case next == nil, seen[next.String()] && len(a.rows) == 0 && !a.saysMore:
			if w.pages == 1 {
				w.got.etag = a.etag
			}
			return w.finish()
		case seen[next.String()]:
			return &connectors.SetupError{Problem: fmt.Sprintf("page %d names that page or an earlier one as the next", w.pages), Fix: "check `next_page`, or have the server name no next page on the last"}
		case w.pages == maxPages:
			return &connectors.SetupError{Problem: fmt.Sprintf("the pages have not ended after %d", w.pages), Fix: "ask for larger pages, or fewer rows, in `url`"}
		}
		before := len(w.got.rows)
		a, err = w.fetchPage(ctx, w.session, next, "", w.got)
		repeats := err == nil && w.paging.parameter != "" && len(a.rows) > 0 && maps.Equal(w.identities(a.rows), w.identities(w.last.rows))
		// Beyond the end, some servers answer 404, and others repeat the last page.
		refused := err != nil && !errors.Is(err, connectors.ErrTransient) && ctx.Err() == nil
		hasAll := w.pages == 1 && w.last.total.n == int64(w.rows)
		switch {
		case w.paging.counts() && !w.last.saysMore && (hasAll && refused || repeats && (hasAll || w.pages > 1)):
			w.got.rows = w.got.rows[:before]
			return w.finish()
		case repeats:
			return &connectors.SetupError{Problem: fmt.Sprintf("page %d repeats the page before it, so the server ignores the parameter %s", w.pages+1, w.paging.parameter), Fix: "correct `next_page` by the API's manual"}
		case err != nil:
			return err
		}
	}
}

// add counts a page, and returns the URL of the next, or nil.
func (w *walk) add(ctx context.Context, a *answer) (*url.URL, error) {
	w.pages++
	if w.pages == 1 {
		w.first = a
	}
	w.last = a
	w.rows += len(a.rows)
	w.unstable = w.unstable || a.total.n != w.first.total.n
	next, err := w.paging.next(a, w.rows)
	switch {
	case next != nil, w.paging.way == onePage:
	case w.pages == 1 && (err == nil && !w.paging.counts() && w.paging.way != byLast || errors.Is(err, errOtherOrigin)):
		if refusal := w.refuseUnread(ctx, w.session, a); refusal != nil {
			return nil, refusal
		}
	case err == nil && a.saysMore:
		err = &connectors.SetupError{Problem: fmt.Sprintf("page %d says that more rows follow, but does not lead to them", w.pages), Fix: "check `next_page`"}
	}
	return next, err
}

// finish compares the rows with the server's total, if pages go by position. A row that is deleted between two requests then moves
// another to a page that has been read. Cursors skip no row, and their totals are often estimates.
func (w *walk) finish() error {
	total, p := w.first.total, w.paging
	start, _ := positionIn(w.first.url)
	isWhole := start <= 1 // the URL does not leave out the first pages
	if p.counts() {
		isWhole = p.position(w.first.url) == p.first
	}
	switch {
	case !p.counts() || !isWhole:
	case p.way == byNumber && p.first == 1 && w.first.number.name != "" && w.first.number.n == 0:
		return &connectors.SetupError{Problem: "the first page has the " + w.first.number.name + " 0", Fix: "add `first: 0` to `next_page`"}
	case int64(w.rows) < total.n && !w.unstable:
		return &connectors.SetupError{Problem: fmt.Sprintf("the pages have %d rows, but %s is %d", w.rows, total.name, total.n), Fix: "check `next_page` and its `first`, or ask for fewer rows in `url`"}
	}
	// Servers with Link headers often cap their lists, so there only a total that has changed counts.
	if _, counted := positionIn(w.last.url); w.table && w.pages > 1 && (counted || p.counts()) && (w.unstable || isWhole && w.first.links == nil) {
		different := map[uint64]bool{}
		for _, row := range w.got.rows {
			different[xxh3.Hash(row.Value)] = true
		}
		w.got.incomplete = int64(len(different)) < total.n
	}
	return nil
}

// positionIn returns the number or offset that a URL has in a parameter with a usual name.
func positionIn(u *url.URL) (position int64, ok bool) {
	for name, values := range u.Query() {
		if n, err := strconv.ParseInt(values[0], 10, 64); err == nil && (numberName.MatchString(word(name)) || offsetName.MatchString(word(name))) {
			position, ok = max(position, n), true
		}
	}
	return position, ok
}

// identity returns a hash of a row's key, or of the whole row if it has none.
func (p *poller) identity(row []byte) (hash uint64) {
	if !p.table || !p.body.isJSON() {
		return xxh3.Hash(row)
	}
	for _, name := range p.body.key {
		value := member(row, name)
		if value == nil {
			return xxh3.Hash(row)
		}
		hash = xxh3.HashSeed(value, hash)
	}
	return hash
}

func (p *poller) identities(rows [][]byte) map[uint64]bool {
	all := make(map[uint64]bool, len(rows))
	for _, row := range rows {
		all[p.identity(row)] = true
	}
	return all
}

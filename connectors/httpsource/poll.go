package httpsource

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/spec"
)

// A poll is held in memory. These limits stop a server whose pages never end.
const (
	maxPollRows = 4_000_000
	maxPages    = 10_000
)

// recheckEvery is the number of polls after which one is sent without If-None-Match. An ETag does not cover the
// header Link, and a 304 need not have it, so a full first page could hide a second one for good.
const recheckEvery = 10

//go:embed poll.md
var pollDoc string

var pollSpec = &connectors.SourceSpec{
	Name:    "http_poll",
	Summary: "Fetches a URL at an interval, as a table or a stream.",
	Doc:     pollDoc,
	Fields: slices.Concat(remoteFields, []spec.Field{
		{Name: "every", Type: spec.Duration, Default: "1m", Min: "10ms", Doc: "the time from the start of one poll to the next"},
		{Name: "rows", Type: spec.String, Example: "data.items", Doc: "the member of a JSON page that lists the rows; `data.items` is a member of a member"},
		pagingField,
		{Name: "changes", Type: spec.Enum, Values: []string{"inserts"}, Doc: "required without the key `table`: every row of every poll is a new row"},
		{Name: "timeout", Type: spec.Duration, Default: "1m", Min: "100ms", Doc: "how long one page may take"},
		{Name: "max_size", Type: spec.Size, Default: "64MiB", Min: "1KiB", Doc: "the most that all pages of a poll may hold together"},
	}, connectors.IntakeFields),
	FormatKinds: codec.Text,
	Default:     "json",
	Record:      []connectors.Part{topic.ReceivedPart},
	Example: `rates:
  http_poll: {url: "http://127.0.0.1:8080/rates", every: 1m, rows: data.items}
  schema: {code: string, rate: float64}
  table: code`,
	Plan: planPoll,
}

// poller is a validated http_poll source.
type poller struct {
	remote
	body           *bodyFormat
	list           string // the member that lists the rows, by `rows` here or in the format
	paging         paging
	every, timeout time.Duration
	maxSize        int64
	table          bool
}

// validator is what tells whether the first page is unchanged.
type validator struct {
	etag  string // of the last poll; "" if there is none
	local bool   // it is compared with the answer's, not sent
}

// poll is the rows of all pages.
type poll struct {
	rows []connectors.IntakeRecord
	// etag is set only if there is one page: that the first is unchanged says nothing of the others.
	etag       string
	unchanged  bool // the only page is that of the last poll
	incomplete bool // rows may have moved between the pages of a table
	size       int64
	at         time.Time
}

func planPoll(in connectors.SourceInput) (_ *connectors.SourcePlan, err error) {
	cfg := in.Config
	p := &poller{every: cfg.Get("every").Duration, timeout: cfg.Get("timeout").Duration, maxSize: cfg.Get("max_size").Int, table: in.Table}
	if p.remote, err = planRemote(cfg); err != nil {
		return nil, err
	}
	if p.body, err = planBody(in, maxPollRows); err != nil {
		return nil, err
	}
	if p.paging, err = planPaging(cfg.Get("next_page"), p.body.isJSON()); err != nil {
		return nil, err
	}
	p.list = cmp.Or(cfg.Get("rows").Text, in.Format.Config.Values["rows"].Text)
	if in.Table {
		return p.planTable(in)
	}
	if !cfg.Get("changes").Set {
		e := spec.Errorf(cfg.Pos, "missing-key", "the source does not state whether a row that several polls return counts once or each time")
		e.Hint = "if each poll returns the present rows, add `table: {key: COLUMN}` beside http_poll; if all its rows are new, add `changes: inserts` in http_poll"
		return nil, e
	}
	return topic.PlanIntake(in, connectors.SourcePlan{
		Intake: &connectors.IntakePlan{Receive: p.receive}, Check: p.check,
		Condition: "for the rows that the URL has when it is polled",
	})
}

// check fetches the first page.
func (p *poller) check(ctx context.Context, env connectors.Env) error {
	s, err := p.open(env)
	if err != nil {
		return err
	}
	defer s.close()
	got := &poll{}
	a, err := p.fetchPage(ctx, s, p.url(), "", got)
	if err == nil {
		_, err = (&walk{poller: p, session: s, got: got}).add(ctx, a)
	}
	return err
}

// receive implements connectors.IntakePlan.Receive. The cursor is the ETag, and a line that identifies the request.
func (p *poller) receive(ctx context.Context, env connectors.Env, to connectors.Intake) error {
	s, err := p.open(env)
	if err != nil {
		return err
	}
	defer s.close()
	etag, of, known := strings.Cut(string(to.Cursor()), "\n")
	if known && of != p.request.Get().checksum() { // two resources can have the same ETag
		etag = ""
	}
	return p.repeat(ctx, s, etag, func(got *poll) error {
		return to.Append(ctx, got.rows, []byte(got.etag+"\n"+p.request.Get().checksum()))
	})
}

// checksum tells requests apart, and is too short to give away a secret in them.
func (r request) checksum() string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE(fmt.Append(nil, r.url.Redacted(), r.header)))
}

// repeat passes each successful poll to take, until that fails, ctx ends or the setup proves wrong.
func (p *poller) repeat(ctx context.Context, s *session, etag string, take func(*poll) error) error {
	for polls := 1; ; {
		got, err := p.fetch(ctx, s, validator{etag, polls%recheckEvery == 0})
		if err != nil {
			if err := s.failed(ctx, err); err != nil {
				return err
			}
			continue
		}
		s.succeeded()
		if err := take(got); err != nil {
			return err
		}
		etag, polls = got.etag, polls+1
		if err := wait.For(ctx, p.every-time.Since(got.at)); err != nil {
			return err
		}
	}
}

// fetch returns all pages, or an error if any of them fails.
func (p *poller) fetch(ctx context.Context, s *session, known validator) (*poll, error) {
	got, sent := &poll{at: time.Now()}, known.etag
	if known.local {
		sent = ""
	}
	first, err := p.fetchPage(ctx, s, p.url(), sent, got)
	if err != nil {
		return nil, err
	}
	if first != nil {
		if err := (&walk{poller: p, session: s, got: got}).from(ctx, first); err != nil {
			return nil, err
		}
	}
	if first == nil || got.etag != "" && got.etag == known.etag && known.local {
		return &poll{at: got.at, etag: known.etag, unchanged: true}, nil
	}
	return got, nil
}

// fetchPage adds the rows of a page to got. It returns nil if the page still has the given ETag, and is still the only one.
func (p *poller) fetchPage(ctx context.Context, s *session, page *url.URL, etag string, got *poll) (*answer, error) {
	ctx, cancel := netconf.WithTimeout(ctx, p.timeout)
	defer cancel()
	header := http.Header{}
	if etag != "" {
		header.Set("If-None-Match", etag)
	}
	response, err := s.get(ctx, page, header)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if etag != "" && response.StatusCode == http.StatusNotModified {
		if next, err := nextPage(page, response.Header.Values("Link")); next == nil && err == nil || p.paging.way == onePage {
			return nil, nil
		}
		return p.fetchPage(ctx, s, page, "", got) // the list has grown beyond its first page, whose rows the poll needs too
	}
	body, err := readAtMost(response.Body, p.maxSize-got.size)
	if err != nil && !errors.Is(err, errTooLarge) {
		return nil, netconf.Failure(err)
	}
	before := len(got.rows)
	if err == nil {
		body, err = p.addPage(got, body)
	}
	switch {
	case errors.Is(err, errTooLarge):
		return nil, &connectors.SetupError{Problem: fmt.Sprintf("the pages have more than %d bytes or %d rows", p.maxSize, maxPollRows), Fix: "raise `max_size`, or ask for less in `url`"}
	case err != nil:
		return nil, &connectors.SetupError{Problem: "a page cannot be read: " + err.Error(), Fix: "check `url`, `format` and `rows`"}
	}
	return p.readAnswer(page, response.Header, body, got.rows[before:]), nil
}

// addPage returns the body as text.
func (p *poller) addPage(got *poll, body []byte) (_ []byte, err error) {
	if body, err = unpack(body, p.maxSize-got.size); err != nil {
		return nil, err
	}
	got.size += int64(len(body))
	if body, err = p.body.decode(body); err != nil {
		return nil, err
	}
	if p.table && len(bytes.TrimSpace(body)) == 0 {
		return nil, errors.New("it is empty, whereas an empty table is [] or a line of column names")
	}
	got.rows, err = p.body.split(got.rows, body)
	return body, err
}

// unpack decompresses a page that is a compressed file, such as rates.csv.gz.
func unpack(body []byte, limit int64) ([]byte, error) {
	c := textform.CompressionOf(body)
	if c == nil {
		return body, nil
	}
	r, err := c.Decompress(bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return readAtMost(r, limit)
}

package httplookup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/urltemplate"
	"github.com/millrace/millrace/internal/contract/permanent"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/program/lookup"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// drainBytes is how much of an unwanted body is read, so that its connection can be reused.
const drainBytes = 64 << 10

// client sends the requests of a node. Its errors quote neither the URL nor the text of a refusal, which may repeat it.
type client struct {
	*endpoint
	http     *http.Client
	decoders sync.Pool // of codec.Decoder
}

func (e *endpoint) connect(dir string, concurrency int) (lookup.Client, error) {
	h, err := e.tls.HTTPClient(dir)
	if err != nil {
		return lookup.Client{}, err
	}
	transport := h.Transport.(*renew.Transport).Template
	transport.MaxIdleConnsPerHost, transport.MaxResponseHeaderBytes = concurrency, drainBytes
	c := &client{endpoint: e, http: h}
	return lookup.Client{Request: c.request, Close: h.CloseIdleConnections}, nil
}

func (c *client) request(args []arrow.Array, row int) (lookup.Call, error) {
	url := c.secrets.Get().url
	values := urltemplate.Values(args[:url.Len()], row)
	if _, err := url.Fill(values); err != nil {
		return nil, err
	}
	body, err := c.body(args, row)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) (lookup.Answer, error) { return c.send(ctx, values, body) }, nil
}

// body returns a row's JSON object, or nil if it has no member.
func (c *client) body(args []arrow.Array, row int) (body []byte, err error) {
	first, separator := len(args)-len(c.members), "{"
	for i, member := range c.members {
		name, _ := json.Marshal(member) // a string cannot fail
		body, separator = fmt.Appendf(body, "%s%s:", separator, name), ","
		if body, err = codec.AppendJSON(body, c.args[first+i].Type(), args[first+i], row); err != nil {
			return nil, fmt.Errorf("body.%s: %w", member, err)
		}
	}
	if body != nil {
		body = append(body, '}')
	}
	return body, nil
}

// send makes one attempt, with the secrets of that moment.
func (c *client) send(ctx context.Context, values []string, body []byte) (lookup.Answer, error) {
	now := c.secrets.Get()
	address, err := now.url.Fill(values)
	if err != nil {
		return nil, permanent.Mark(err)
	}
	request, err := http.NewRequestWithContext(ctx, c.method, address, bytes.NewReader(body))
	if err != nil {
		return nil, permanent.Mark(netconf.Failure(err))
	}
	request.Header = http.Header{"Accept": {"application/json"}, "User-Agent": {"millrace"}}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	maps.Copy(request.Header, now.header)
	response, err := c.http.Do(request)
	if err != nil {
		return nil, netconf.Failure(err)
	}
	defer response.Body.Close()
	if err := statusError(response); err != nil {
		_, _ = io.CopyN(io.Discard, response.Body, drainBytes) // the status decides
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, c.maxAnswer+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the answer: %w", netconf.Failure(err))
	case int64(len(text)) > c.maxAnswer:
		return nil, permanent.Mark(fmt.Errorf("the answer has more than %d bytes; raise max_answer", c.maxAnswer))
	}
	return c.decode(bytes.TrimSpace(text))
}

// statusError returns nil if the response has an answer.
func statusError(response *http.Response) error {
	status := response.StatusCode
	problem := errors.New(strings.TrimSpace(fmt.Sprintf("the service answers %d %s", status, http.StatusText(status))))
	switch status {
	case http.StatusNoContent, http.StatusNotFound, http.StatusGone:
		return lookup.ErrNotFound
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusProxyAuthRequired, http.StatusMethodNotAllowed:
		// Every row would fail alike, for instance while a token is rotated.
		return fmt.Errorf("%w; check url, method and headers", problem)
	case http.StatusConflict:
		if response.Header.Get("Retry-After") == "" {
			return permanent.Mark(problem)
		}
	case http.StatusRequestTimeout, http.StatusMisdirectedRequest, http.StatusTooEarly, http.StatusTooManyRequests:
	default:
		switch status / 100 {
		case 2:
			return nil
		case 3:
			return permanent.Mark(fmt.Errorf("%w, and redirects are not followed; set url to the final address", problem))
		case 4:
			return permanent.Mark(problem)
		}
	}
	return &lookup.Busy{Err: problem, Pause: netconf.RetryAfter(response.Header.Get("Retry-After"), time.Now())}
}

func (c *client) decode(text []byte) (_ lookup.Answer, err error) {
	if string(text) == "null" {
		return nil, lookup.ErrNotFound
	}
	decoder, ok := c.decoders.Get().(codec.Decoder)
	if !ok {
		format, _ := codec.Lookup("json")
		if decoder, err = format.NewDecoder(c.answer, nil, spec.Config{}); err != nil {
			return nil, permanent.Mark(err)
		}
	}
	defer c.decoders.Put(decoder)
	if err := decoder.Decode(text); err != nil {
		return nil, permanent.Mark(fmt.Errorf("the answer does not fit schema: %w", err))
	}
	var columns []*columnar.Buffer
	for i, values := range decoder.Flush().Cols {
		columns = append(columns, columnar.NewBuffer(c.answer.Columns[i].Type, 1))
		columns[i].AppendFrom(values, 0)
	}
	return lookup.NewAnswer(columns), nil
}

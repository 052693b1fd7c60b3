// Package registryclient is a client of a Confluent-compatible schema registry, as formats need it.
//
//	registry, err := registryclient.New(registryclient.Options{URL: "https://ada@registry.example.com", Password: password})
//	schema, err := registry.Schema(ctx, codec.SchemaID{Number: 7})
//
// It makes one attempt at each request, and tells an outage from a wrong setup and from a missing
// schema; see codec.Registry. No error contains the URL's user, password, path or query.
package registryclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/net/netconf"
)

// Limits on what a registry can make the client wait for and hold.
const (
	requestTimeout = 30 * time.Second
	maxResponse    = 16 << 20
	maxImports     = 256 // of one schema, also indirect ones
	maxImportBytes = 16 << 20
)

// Options configures a Client.
type Options struct {
	// URL is the registry's address. Its user and password are sent with basic authentication.
	URL string
	// Password, if not "", replaces the URL's.
	Password string
	// PasswordFile, if not "", replaces both. Like the PEM files, it is read again when it changes.
	PasswordFile string
	// CA, Cert and Key name PEM files: the authorities to trust, and the client's own certificate.
	CA, Cert, Key string
	// Transport, if not nil, answers the requests in place of the network. A *codec.SetupError that it
	// returns reaches the caller.
	Transport http.RoundTripper
	// Logger reports changes to the files; nil means that warnings go to slog.Default().
	Logger *slog.Logger
}

// Client implements codec.Registry.
type Client struct {
	api   *sr.Client
	cache cache
}

// ParseURL checks a registry's address. Its error does not repeat it.
func ParseURL(address string) (*url.URL, error) {
	u, err := url.Parse(address)
	// An @ in the path is the end of a password with an unescaped slash, whose beginning would pass for the host.
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || strings.ContainsAny(address, "?#") || strings.Contains(u.Path, "@") {
		return nil, errors.New("the registry's URL is invalid: write http://HOST:PORT or https://USER@HOST:PORT, and escape / ? # % in a user or password")
	}
	return u, nil
}

// New returns a client. It reads the files and opens no connection.
func New(o Options) (*Client, error) {
	u, err := ParseURL(o.URL)
	if err != nil {
		return nil, err
	}
	web, err := netconf.TLS{CA: o.CA, Cert: o.Cert, Key: o.Key, Logger: o.Logger}.HTTPClient("")
	if setup, ok := errors.AsType[*codec.SetupError](err); ok {
		setup.Problem = strings.ReplaceAll(setup.Problem, "tls.", "--registry-")
		return nil, setup
	}
	web.Timeout, web.Transport = requestTimeout, bounded{cmp.Or(o.Transport, web.Transport)}
	if u.User != nil {
		if web.Transport, err = newLogin(web.Transport, u.User, o); err != nil {
			return nil, err
		}
		u.User = nil
	}
	api, err := sr.NewClient(sr.HTTPClient(web), sr.UserAgent("millrace"), sr.URLs(u.String()))
	return &Client{api: api}, err
}

// bounded limits the size of responses.
type bounded struct{ http.RoundTripper }

func (b bounded) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := b.RoundTripper.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponse)
	}
	return resp, err
}

// document is a schema in a request or response. Unlike sr.Schema it admits any type, and ignores rules.
type document struct {
	ID         int32                `json:"id,omitempty"`
	Subject    string               `json:"subject,omitempty"`
	Version    int                  `json:"version,omitempty"`
	Type       string               `json:"schemaType,omitempty"`
	Text       string               `json:"schema"`
	References []sr.SchemaReference `json:"references,omitempty"`
}

// Schema returns the schema of an ID or GUID.
func (c *Client) Schema(ctx context.Context, id codec.SchemaID) (*codec.Schema, error) {
	if s := c.cache.get(id); s != nil {
		return s, nil
	}
	d, err := c.fetchByID(ctx, id)
	if code(err) == sr.ErrSchemaNotFound.Code {
		return nil, fmt.Errorf("schema %s: %w", id, codec.ErrNoSchema)
	} else if err != nil {
		return nil, classify(ctx, "look up schema "+id.String(), err)
	}
	d.ID, d.Version = cmp.Or(id.Number, d.ID), 0
	d.Subject = cmp.Or(d.Subject, id.Subject)
	s, err := c.complete(ctx, "", d)
	if err == nil {
		c.cache.put(id, s, forever)
	}
	return s, err
}

// fetchByID lets the registry find a number's context by the subject. If the schema is not a version of that subject,
// it is one of the subject's context.
func (c *Client) fetchByID(ctx context.Context, id codec.SchemaID) (document, error) {
	if id.GUID != [16]byte{} {
		return c.fetch(ctx, http.MethodGet, "/schemas/guids/"+id.String(), nil)
	}
	path := "/schemas/ids/" + id.String()
	d, err := c.fetch(sr.WithParams(ctx, sr.Subject(id.Subject)), http.MethodGet, path, nil)
	if wider := contextOf(id.Subject); lacksSchema(err) && wider != id.Subject {
		return c.fetch(sr.WithParams(ctx, sr.Subject(wider)), http.MethodGet, path, nil)
	}
	return d, err
}

// Version returns a version of a subject, or with codec.Latest the highest.
func (c *Client) Version(ctx context.Context, subject string, version int) (*codec.Schema, error) {
	key := sr.SubjectVersion{Subject: subject, Version: version}
	if s := c.cache.get(key); s != nil {
		return s, nil
	}
	d, err := c.fetch(ctx, http.MethodGet, versionPath(subject, version), nil)
	if lacksVersion(err) {
		return nil, fmt.Errorf("subject %s, version %s: %w", subject, versionName(version), codec.ErrNoSubject)
	} else if err != nil {
		return nil, classify(ctx, "look up subject "+subject, err)
	}
	s, err := c.complete(ctx, subject, d)
	if err == nil && version != codec.Latest {
		c.cache.put(key, s, versionLifetime)
	}
	return s, err
}

// Versions returns the versions of a subject that are not deleted, oldest first.
func (c *Client) Versions(ctx context.Context, subject string) ([]*codec.Schema, error) {
	var numbers []int
	err := c.api.Do(ctx, http.MethodGet, subjectPath(subject)+"/versions", nil, &numbers)
	if lacksVersion(err) {
		return nil, fmt.Errorf("subject %s: %w", subject, codec.ErrNoSubject)
	} else if err != nil {
		return nil, classify(ctx, "list the versions of subject "+subject, err)
	}
	var all []*codec.Schema
	for _, n := range slices.Sorted(slices.Values(numbers)) {
		if s, err := c.Version(ctx, subject, n); err == nil {
			all = append(all, s)
		} else if !errors.Is(err, codec.ErrNoSubject) { // else it was deleted just now
			return nil, err
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("subject %s: %w", subject, codec.ErrNoSubject)
	}
	return all, nil
}

// Register adds a version to a subject. If the subject has the schema, the right to read it suffices.
func (c *Client) Register(ctx context.Context, subject, schemaType, text string) (*codec.Schema, error) {
	want := request(schemaType, text)
	d, err := c.fetch(ctx, http.MethodPost, subjectPath(subject), want)
	if lacksSchema(err) {
		if err = c.api.Do(ctx, http.MethodPost, subjectPath(subject)+"/versions", want, nil); err == nil {
			d, err = c.fetch(ctx, http.MethodPost, subjectPath(subject), want) // older registries answer only with the ID
			if lacksSchema(err) {
				err = errors.New("the registry does not show the new version yet")
			}
		}
	}
	if err != nil {
		return nil, classify(ctx, "register a schema in subject "+subject, err)
	}
	return c.complete(ctx, subject, d)
}

// Compatible returns the error that Register would. It cannot tell whether the user has the right to register.
func (c *Client) Compatible(ctx context.Context, subject, schemaType, text string) error {
	want := request(schemaType, text)
	_, err := c.fetch(ctx, http.MethodPost, subjectPath(subject), want)
	if lacksSchema(err) {
		err = cmp.Or(c.checkMode(ctx, subject), c.checkCompatibility(ctx, subject, want))
	}
	if err != nil {
		return classify(ctx, "register a schema in subject "+subject, err)
	}
	return nil
}

// checkMode fails only if the subject is known to take no new schemas: not every registry has modes.
func (c *Client) checkMode(ctx context.Context, subject string) error {
	var answer struct{ Mode string }
	err := c.api.Do(sr.WithParams(ctx, sr.DefaultToGlobal), http.MethodGet, "/mode/"+escape(subject), nil, &answer)
	if err == nil && (answer.Mode == "IMPORT" || strings.HasPrefix(answer.Mode, "READONLY")) {
		return &sr.ResponseError{StatusCode: http.StatusUnprocessableEntity, ErrorCode: sr.ErrOperationNotPermitted.Code, Message: "its mode is " + answer.Mode}
	}
	return nil
}

func (c *Client) checkCompatibility(ctx context.Context, subject string, want *document) error {
	var answer sr.CheckCompatibilityResult
	err := c.api.Do(sr.WithParams(ctx, sr.Verbose), http.MethodPost, "/compatibility"+subjectPath(subject)+"/versions", want, &answer)
	switch {
	case lacksVersion(err):
		return nil
	case err == nil && !answer.Is:
		return &sr.ResponseError{StatusCode: http.StatusConflict, ErrorCode: sr.ErrIncompatibleSchema.Code, Message: strings.Join(answer.Messages, "; ")}
	}
	return err
}

func request(schemaType, text string) *document {
	if schemaType == "AVRO" {
		schemaType = "" // registries that know only Avro reject the member
	}
	return &document{Type: schemaType, Text: text}
}

// fetch makes a request that returns a schema.
func (c *Client) fetch(ctx context.Context, method, path string, body any) (d document, err error) {
	if err = c.api.Do(ctx, method, path, body, &d); err == nil && d.Text == "" {
		err = errNoRegistry
	}
	return d, err
}

// complete fetches a schema's references, nearest first.
func (c *Client) complete(ctx context.Context, subject string, d document) (*codec.Schema, error) {
	s := &codec.Schema{ID: d.ID, Subject: subject, Version: d.Version, Type: cmp.Or(d.Type, "AVRO"), Text: d.Text, Imports: map[string]string{}}
	for queue := d.referencesIn(cmp.Or(d.Subject, subject)); len(queue) > 0; queue = queue[1:] {
		ref := queue[0]
		if _, ok := s.Imports[ref.Name]; ok {
			continue
		}
		imported, err := c.fetch(sr.WithParams(ctx, sr.ShowDeleted), http.MethodGet, versionPath(ref.Subject, ref.Version), nil)
		if err != nil {
			return nil, classify(ctx, fmt.Sprintf("look up subject %.200q, which schema %d refers to", ref.Subject, d.ID), err)
		}
		s.Imports[ref.Name] = imported.Text
		if max(len(s.Imports), len(imported.References)) > maxImports || size(s) > maxImportBytes {
			return nil, &codec.SetupError{
				Problem: fmt.Sprintf("schema %d refers to more than %d schemas or %d MiB", d.ID, maxImports, maxImportBytes>>20),
				Fix:     "register it with fewer references",
			}
		}
		queue = append(queue, imported.referencesIn(ref.Subject)...)
	}
	return s, nil
}

// referencesIn returns the references of a subject's schema. Those that name no context are in the subject's.
func (d document) referencesIn(subject string) []sr.SchemaReference {
	all := slices.Clone(d.References)
	for i, ref := range all {
		if contextOf(ref.Subject) == "" {
			all[i].Subject = contextOf(subject) + ref.Subject
		}
	}
	return all
}

// contextOf returns the prefix of a subject that names its context, such as ":.eu:", or "".
func contextOf(subject string) string {
	rest, qualified := strings.CutPrefix(subject, ":.")
	if name, _, ends := strings.Cut(rest, ":"); qualified && ends {
		return ":." + name + ":"
	}
	return ""
}

// escape keeps a subject one segment of a path, even if it is "..".
func escape(subject string) string {
	if subject == "." || subject == ".." {
		return strings.Repeat("%2E", len(subject))
	}
	return url.PathEscape(subject)
}

func subjectPath(subject string) string { return "/subjects/" + escape(subject) }

func versionPath(subject string, version int) string {
	return subjectPath(subject) + "/versions/" + versionName(version)
}

func versionName(version int) string {
	if version == codec.Latest {
		return "latest"
	}
	return strconv.Itoa(version)
}

var _ codec.Registry = (*Client)(nil)

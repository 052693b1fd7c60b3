package registryclient

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
)

// ambiguousID is the built-in registry's code for an ID with two schemas.
const ambiguousID = 42290

// errNoRegistry is an outage too: a proxy answers like that while the registry behind it restarts.
var errNoRegistry = errors.New("the answer is not that of a schema registry; check --registry")

// code returns the registry's own error code, or 0.
func code(err error) int {
	if e, ok := errors.AsType[*sr.ResponseError](err); ok && e.StatusCode < http.StatusInternalServerError {
		return e.ErrorCode
	}
	return 0
}

func lacksVersion(err error) bool {
	return code(err) == sr.ErrSubjectNotFound.Code || code(err) == sr.ErrVersionNotFound.Code
}

func lacksSchema(err error) bool { return lacksVersion(err) || code(err) == sr.ErrSchemaNotFound.Code }

// classify turns the failure of a request into ctx's error, an outage or a *codec.SetupError. It drops
// the wrappers of package sr, which hold the URL.
func classify(ctx context.Context, what string, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%s: %w", what, ctx.Err())
	}
	if setup, ok := errors.AsType[*codec.SetupError](err); ok {
		return setup
	}
	if e, ok := errors.AsType[*sr.ResponseError](err); ok {
		return refusal(what, e)
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return &codec.SetupError{Problem: "cannot " + what + ": " + e.Error(), Fix: "name the registry's authority in --registry-ca, and a host of its certificate in --registry"}
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return &codec.SetupError{Problem: fmt.Sprintf("cannot %s: the answer exceeds %d MiB", what, maxResponse>>20), Fix: "check --registry"}
	}
	return connectors.Transient(fmt.Errorf("%s: the schema registry is unavailable: %v", what, cause(err)))
}

func cause(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		return errNoRegistry
	}
	if inner := errors.Unwrap(err); inner != nil {
		return inner
	}
	return err
}

// refusal classifies a response. It quotes only a registry's own message: a proxy's page may repeat the request.
func refusal(what string, e *sr.ResponseError) error {
	said, status := fmt.Sprintf("%d %s", e.StatusCode, http.StatusText(e.StatusCode)), e.StatusCode
	if e.ErrorCode != 0 {
		said = fmt.Sprintf("error %d: %.2000s", e.ErrorCode, e.Message)
	}
	fix := "check --registry and the subject"
	switch {
	case status >= http.StatusInternalServerError || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests:
		return connectors.Transient(fmt.Errorf("%s: the schema registry is unavailable: %s", what, said))
	case status == http.StatusNotFound && e.ErrorCode == 0:
		return connectors.Transient(fmt.Errorf("%s: %s: %w", what, said, errNoRegistry))
	case status < http.StatusBadRequest:
		fix = "redirects are not followed, so give --registry the final address"
	case status == http.StatusUnauthorized:
		fix = "name the user in --registry, as in https://USER@HOST:PORT, and the password in --registry-password-file"
	case status == http.StatusForbidden:
		fix = "ask the registry's administrator for the right"
	case status == http.StatusConflict:
		fix = `make the schema compatible, use another subject, or lower the subject's level: PUT /config/SUBJECT with {"compatibility": "NONE"}`
	case e.ErrorCode == sr.ErrOperationNotPermitted.Code:
		fix = "have the registry's administrator allow writes, or use a version that is registered"
	case e.ErrorCode == ambiguousID:
		fix = "have the registry's administrator delete one of them"
	case e.ErrorCode == sr.ErrInvalidSchema.Code || e.ErrorCode == sr.ErrSchemaTooLarge.Code:
		fix = "correct the schema"
	}
	return &codec.SetupError{Problem: "cannot " + what + ": the schema registry answers " + said, Fix: fix}
}

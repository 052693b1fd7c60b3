package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/netconf"
)

// refusal is a SetupError with the store's code.
type refusal struct {
	error
	code string
}

func (r refusal) Unwrap() error { return r.error }

// responseOf returns the store's answer in an error, or the zero value.
func responseOf(err error) minio.ErrorResponse {
	r, _ := errors.AsType[minio.ErrorResponse](err)
	return r
}

// failure classifies the error of a request that needs the right to an action. It shows the store's code
// and not its text, which can quote keys and signatures.
func (b *bucket) failure(ctx context.Context, c *connection, err error, action string) error {
	r := responseOf(err)
	switch u, _ := errors.AsType[*url.Error](err); {
	case ctx.Err() != nil:
		return ctx.Err()
	case u != nil && strings.Contains(u.Err.Error(), u.URL):
		return connectors.Transient(errors.New("the store closed the connection"))
	case r.StatusCode == 0:
		return netconf.Failure(err)
	case r.Code == "ExpiredToken" || r.Code == "TokenRefreshRequired":
		c.credentials.Expire() // a role or a file may have newer ones
	}
	problem := fmt.Sprintf("the store answered %d %.64s", r.StatusCode, r.Code)
	if isPassing(r) {
		return connectors.Transient(errors.New(problem))
	}
	return refusal{&connectors.SetupError{Problem: problem, Fix: b.remedy(r, action)}, r.Code}
}

func isPassing(r minio.ErrorResponse) bool {
	switch r.Code {
	case "RequestTimeout", "IncompleteBody", "BadDigest", "XAmzContentSHA256Mismatch", "ExpiredToken", "TokenRefreshRequired",
		"RequestTimeTooSkewed": // a worker was frozen after signing
		return true
	}
	switch r.StatusCode {
	case http.StatusRequestTimeout, http.StatusConflict, http.StatusTooManyRequests, 499: // a conflict is a racing PUT
		return true
	}
	return r.StatusCode >= 500 && r.StatusCode != http.StatusNotImplemented
}

func (b *bucket) remedy(r minio.ErrorResponse, action string) string {
	switch {
	case r.Code == minio.NoSuchBucket:
		return "create the bucket: aws s3 mb " + scheme + b.bucket
	case r.Code == "InvalidAccessKeyId" || r.Code == "SignatureDoesNotMatch" || r.Code == "InvalidToken":
		return "correct the access key and its secret"
	case r.StatusCode == http.StatusMovedPermanently || r.Code == minio.AuthorizationHeaderMalformed || r.Code == minio.InvalidRegion:
		if r.Region != "" {
			return fmt.Sprintf("set region: %.64s", r.Region)
		}
		return "set region to that of the bucket"
	case r.Code == "InvalidObjectState":
		return "restore the object from its archive"
	case r.Code == "EntityTooLarge":
		return "raise the store's limit, or lower roll.size and discard the rows that wait"
	case r.StatusCode == http.StatusForbidden:
		return fmt.Sprintf("allow these credentials %s on the bucket %s", action, b.bucket)
	}
	return "check that the endpoint is an S3 store, and see its log messages"
}

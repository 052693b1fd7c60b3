package objectstore

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/millrace/millrace/internal/net/renew"
)

// Schemes lists the schemes of a bucket's URL, with Hadoop's names for the same store.
var Schemes = []string{"s3", "s3a", "s3n"}

// Access is how to reach a store.
type Access struct {
	Endpoint    string             // defaults to EndpointVariable, then to Amazon
	Region      string             // defaults to AWS_REGION; else Amazon is asked
	Credentials string             // FromKeys, the default, FromRole or Anonymous
	Keys        *renew.Value[Keys] // for FromKeys; default to the environment, then to ~/.aws
	Addressing  string             // one of AddressingStyles; defaults to MILLRACE_S3_ADDRESSING, then to auto
	Encryption  Encryption
	// Renew, if set, replaces Credentials and Keys. It is called, one call at a time, for the first request,
	// before its keys expire, and after the store has called them expired. Its error is the request's.
	Renew func(context.Context) (Keys, error)
	// TLS, if set, is called for the first request.
	TLS func() (*renew.TLS, error)
	// Outage, if set, gets an error when the store has left a request unanswered for some seconds, and nil
	// when it answers again.
	Outage  func(error)
	Wording Wording
	Logger  *slog.Logger // for changes to ~/.aws, as in renew.New
}

// Wording holds the parts of remedies that depend on where users configure the access.
type Wording struct {
	Credentials, Region            string // what stands before the setting's value, such as "region: "
	Addressing, Encryption, KMSKey string // likewise
	// The remedies for missing keys, a certificate that does not verify, and an object above the store's limit.
	NoKeys, Untrusted, TooLarge string
	// Unreachable, if set, is the remedy for a request that gets no answer.
	Unreachable string
}

// ParseURL splits s3://BUCKET/KEY. It takes the key as it is written, as Amazon's tools do: ? and % are characters.
func ParseURL(text string) (bucket, key string, ok bool) {
	scheme, rest, _ := strings.Cut(text, "://")
	bucket, key, _ = strings.Cut(rest, "/")
	if !slices.Contains(Schemes, scheme) || s3utils.CheckValidBucketName(bucket) != nil || strings.Contains(bucket, ":") {
		return "", "", false
	}
	return bucket, key, true
}

// ParseEndpoint parses a store's address; "" is Amazon's. The error does not quote it.
func ParseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(cmp.Or(text, "https://s3.amazonaws.com"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/")+u.RawQuery != "" {
		return nil, errors.New("endpoint must be http://HOST:PORT or https://HOST, without a path or a user")
	}
	return u, nil
}

// EndpointVariable returns the environment variable that has a store's address, if any.
func EndpointVariable() (name, value string) {
	return firstVariable("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
}

// KnownRegion returns Region, or else the environment's, or "".
func (a Access) KnownRegion() string {
	_, region := firstVariable("AWS_REGION", "AWS_DEFAULT_REGION")
	return cmp.Or(a.Region, region)
}

// firstVariable returns the first of the environment variables that has a value.
func firstVariable(names ...string) (name, value string) {
	for _, name := range names {
		if value := os.Getenv(name); value != "" {
			return name, value
		}
	}
	return "", ""
}

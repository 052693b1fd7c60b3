package objectstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/renew"
)

// The values of Access.Credentials.
const (
	FromKeys  = "keys"
	FromRole  = "role"
	Anonymous = "none"
)

// Keys is an access key. A temporary one has a token.
type Keys struct {
	ID, Secret, Token string
	Expires           time.Time // zero if unknown
}

func (k Keys) value() credentials.Value {
	return credentials.Value{AccessKeyID: k.ID, SecretAccessKey: k.Secret, SessionToken: k.Token, SignerType: credentials.SignatureV4}
}

// Signer signs requests to other services of Amazon's with Signature Version 4. It is safe for concurrent use.
type Signer struct {
	credentials *credentials.Credentials
	keys        *renew.Value[Keys] // behind credentials; nil for those of a role or a catalog
}

// Signer finds the one provider of credentials that applies, and sends no request. The library's chains would try
// the instance's metadata, and fall back to no credentials in silence.
func (a Access) Signer() (s Signer, err error) {
	switch {
	case a.Renew != nil:
		s.credentials = credentials.New(&renewer{renew: a.Renew})
	case a.Credentials == Anonymous:
		s.credentials = credentials.NewStaticV4("", "", "")
	case a.Credentials == FromRole:
		s.credentials, err = a.roleCredentials()
	default:
		s.keys, err = a.findKeys()
		s.credentials = credentials.New(currentKeys{s.keys})
	}
	return s, err
}

// Keys returns the present keys. It fetches those of a role before the last ones expire.
func (s Signer) Keys(ctx context.Context) (Keys, error) {
	v, err := s.credentials.GetWithContext(&credentials.CredContext{Context: ctx})
	if err != nil {
		return Keys{}, connectors.Transient(withoutURL(err))
	}
	return Keys{ID: v.AccessKeyID, Secret: v.SecretAccessKey, Token: v.SessionToken}, nil
}

// Sign adds the signature to the headers of r, whose body is given.
func (s Signer) Sign(r *http.Request, body []byte, region, service string) error {
	keys, err := s.Keys(r.Context())
	if err != nil {
		return err
	}
	sum := sha256.Sum256(body)
	r.Header.Set("X-Amz-Content-Sha256", hex.EncodeToString(sum[:]))
	// The library escapes the path once, as S3 does. Other services escape the escaped path again.
	escaped := r.Clone(r.Context())
	escaped.URL.Path = r.URL.EscapedPath()
	signed := signer.SignV4WithServiceType(*escaped, keys.ID, keys.Secret, keys.Token, region, service)
	r.Header, r.URL.RawQuery = signed.Header, signed.URL.RawQuery
	return nil
}

// Expire makes the next signature look for newer keys.
func (s Signer) Expire() { s.credentials.Expire() }

// Accepted is renew.Value.Accepted for the keys.
func (s Signer) Accepted() { s.keys.Accepted() }

// Refused is renew.Value.Refused for the keys.
func (s Signer) Refused() (passing bool) { return s.keys.Refused() }

func (a Access) findKeys() (*renew.Value[Keys], error) {
	if a.Keys.Get().ID != "" {
		return a.Keys, nil
	}
	if keys := keysOf(credentials.NewEnvAWS()); keys.ID != "" {
		return renew.Fixed(keys), nil
	}
	profile := credentials.NewFileAWSCredentials("", "") // reads its files at each call, unless it has keys that are yet to expire
	return renew.New("~/.aws", a.Logger, func(in *renew.Inputs) (Keys, error) {
		keys := renew.Watch(in, func() Keys { return keysOf(profile) })
		if keys.ID == "" {
			return keys, &connectors.SetupError{Problem: "found no usable keys for S3 in the environment, or in the profile of ~/.aws", Fix: a.Wording.NoKeys}
		}
		return keys, nil
	})
}

// keysOf returns the zero value unless c has whole keys. An error may quote the file.
func keysOf(c *credentials.Credentials) Keys {
	v, err := c.GetWithContext(nil)
	if err != nil || v.AccessKeyID == "" || v.SecretAccessKey == "" {
		return Keys{}
	}
	return Keys{ID: v.AccessKeyID, Secret: v.SecretAccessKey, Token: v.SessionToken}
}

func (a Access) roleCredentials() (*credentials.Credentials, error) {
	role := &credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}}
	role.Client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	switch other, _ := firstVariable("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"); {
	case other == "AWS_WEB_IDENTITY_TOKEN_FILE": // only this service lies beyond a proxy
		role.Client.Transport = &http.Transport{DisableKeepAlives: true, Proxy: http.ProxyFromEnvironment}
	case other != "":
	case strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return nil, &connectors.SetupError{Problem: a.Wording.Credentials + "role needs the instance's metadata, which AWS_EC2_METADATA_DISABLED forbids", Fix: "unset it, or give keys"}
	default:
		role.Endpoint = strings.TrimSuffix(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
	}
	return credentials.New(role), nil
}

// currentKeys is a credentials.Provider that the library asks for each request.
type currentKeys struct{ *renew.Value[Keys] }

func (c currentKeys) Retrieve() (credentials.Value, error) { return c.Get().value(), nil }

func (c currentKeys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return c.Retrieve()
}

func (currentKeys) IsExpired() bool { return true }

// renewer is the credentials.Provider of Access.Renew. The library locks around its methods.
type renewer struct {
	renew func(context.Context) (Keys, error)
	due   time.Time // zero for never
}

func (r *renewer) Retrieve() (credentials.Value, error) {
	return r.RetrieveWithCredContext(&credentials.CredContext{})
}

func (r *renewer) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	ctx := c.Context
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout) // the library has removed the request's deadline
	defer cancel()
	keys, err := r.renew(ctx)
	if err != nil {
		return credentials.Value{}, callersError{err}
	}
	if r.due = keys.Expires; !r.due.IsZero() {
		r.due = r.due.Add(-time.Until(r.due) / 5)
	}
	return keys.value(), nil
}

func (r *renewer) IsExpired() bool { return !r.due.IsZero() && time.Now().After(r.due) }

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

// Signer signs requests to other services of Amazon's with Signature Version 4. It is safe for concurrent use.
type Signer struct{ credentials *credentials.Credentials }

// Signer finds a's credentials. It sends no request.
func (a Access) Signer() (Signer, error) {
	c, err := a.findCredentials()
	return Signer{c}, err
}

// Sign adds the signature to the headers of r, whose body is given.
func (s Signer) Sign(r *http.Request, body []byte, region, service string) error {
	v, err := s.credentials.GetWithContext(&credentials.CredContext{Context: r.Context()})
	if err != nil {
		return connectors.Transient(withoutURL(err))
	}
	sum := sha256.Sum256(body)
	r.Header.Set("X-Amz-Content-Sha256", hex.EncodeToString(sum[:]))
	// The library escapes the path once, as S3 does. Other services escape the escaped path again.
	escaped := r.Clone(r.Context())
	escaped.URL.Path = r.URL.EscapedPath()
	signed := signer.SignV4WithServiceType(*escaped, v.AccessKeyID, v.SecretAccessKey, v.SessionToken, region, service)
	r.Header, r.URL.RawQuery = signed.Header, signed.URL.RawQuery
	return nil
}

// Expire makes the next signature look for newer keys.
func (s Signer) Expire() { s.credentials.Expire() }

// findCredentials returns the one provider that applies. The library's chains would try the instance's
// metadata, and fall back to no credentials in silence.
func (a Access) findCredentials() (*credentials.Credentials, error) {
	switch {
	case a.Renew != nil:
		return credentials.New(&renewer{renew: a.Renew}), nil
	case a.Credentials == Anonymous:
		return credentials.NewStaticV4("", "", ""), nil
	case a.Credentials == FromRole:
		return a.roleCredentials()
	case a.Keys.ID != "":
		return credentials.NewStaticV4(a.Keys.ID, a.Keys.Secret, a.Keys.Token), nil
	}
	for _, c := range []*credentials.Credentials{credentials.NewEnvAWS(), credentials.NewFileAWSCredentials("", "")} {
		if v, err := c.GetWithContext(nil); err == nil && v.AccessKeyID != "" && v.SecretAccessKey != "" { // an error may quote the file
			return c, nil
		}
	}
	return nil, &connectors.SetupError{Problem: "found no usable keys for S3 in the environment, or in the profile of ~/.aws", Fix: a.Wording.NoKeys}
}

func (a Access) roleCredentials() (*credentials.Credentials, error) {
	role := &credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}}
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
	ctx, cancel := withTimeout(ctx, 0) // the library has removed the request's deadline
	defer cancel()
	keys, err := r.renew(ctx)
	if err != nil {
		return credentials.Value{}, callersError{err}
	}
	if r.due = keys.Expires; !r.due.IsZero() {
		r.due = r.due.Add(-time.Until(r.due) / 5)
	}
	return credentials.Value{AccessKeyID: keys.ID, SecretAccessKey: keys.Secret, SessionToken: keys.Token, SignerType: credentials.SignatureV4}, nil
}

func (r *renewer) IsExpired() bool { return !r.due.IsZero() && time.Now().After(r.due) }

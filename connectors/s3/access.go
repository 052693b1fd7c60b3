package s3

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/netconf"
	"github.com/millrace/millrace/operators/spec"
)

const scheme = "s3://"

// schemes includes Hadoop's names for the same store.
var schemes = []string{"s3", "s3a", "s3n"}

// The values of `credentials`.
const (
	fromKeys  = "keys"
	fromRole  = "role"
	anonymous = "none"
)

var endpointVariables = []string{"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}

var accessFields = []spec.Field{
	{Name: "endpoint", Type: spec.String, Secret: true, Example: "http://127.0.0.1:9000", Doc: "the address of a store other than Amazon's; defaults to `AWS_ENDPOINT_URL`"},
	{Name: "region", Type: spec.String, Example: "eu-central-1", Doc: "the bucket's region; defaults to `AWS_REGION`, or else Amazon is asked"},
	{Name: "credentials", Type: spec.Enum, Values: []string{fromKeys, fromRole, anonymous}, Default: fromKeys,
		Doc: "`keys` takes them from the options below, else from `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, else from `~/.aws`; `role` asks for those of the instance, container or service account; `none` is for public buckets"},
	{Name: "access_key", Type: spec.String, Secret: true, Doc: "the ID of a key"},
	{Name: "secret_key", Type: spec.String, Secret: true, Doc: "its secret"},
	{Name: "session_token", Type: spec.String, Secret: true, Doc: "the token of a temporary key"},
	netconf.TLSField,
}

// access is how to reach a bucket.
type access struct {
	bucket, endpoint, region string
	credentials              string
	keys                     credentials.Value
	tls                      netconf.TLS
}

// planAccess reads accessFields and `url`, and returns what follows the bucket in that.
func planAccess(cfg spec.Config) (a access, key string, err error) {
	text := func(name string) string { return cfg.Get(name).Text }
	a = access{endpoint: text("endpoint"), region: text("region"), credentials: text("credentials"),
		keys: credentials.Value{AccessKeyID: text("access_key"), SecretAccessKey: text("secret_key"), SessionToken: text("session_token")}}
	if a.bucket, key, err = parseURL(text("url")); err != nil {
		return a, "", spec.Errorf(cfg.Get("url").Pos, "range", "%v", err)
	}
	if _, err := parseEndpoint(a.endpoint); err != nil {
		return a, "", spec.Errorf(cfg.Get("endpoint").Pos, "range", "%v", err)
	}
	switch given := a.keys != (credentials.Value{}); {
	case given && (a.keys.AccessKeyID == "" || a.keys.SecretAccessKey == ""):
		return a, "", spec.Errorf(cfg.Pos, "missing-key", "a key needs both access_key and secret_key")
	case given && a.credentials != fromKeys:
		return a, "", spec.Errorf(cfg.Get("credentials").Pos, "range", "credentials: %s takes no access_key", a.credentials)
	}
	a.tls, err = netconf.PlanTLS(cfg)
	return a, key, err
}

// parseURL takes the key as it is written, as Amazon's tools do: ? is a wildcard, and % a character.
func parseURL(text string) (bucket, key string, err error) {
	given, rest, _ := strings.Cut(text, "://")
	ok := slices.Contains(schemes, given)
	bucket, key, _ = strings.Cut(rest, "/")
	if !ok || s3utils.CheckValidBucketName(bucket) != nil || strings.Contains(bucket, ":") {
		return "", "", errors.New("url must be s3://BUCKET/PATH; a server's address belongs in endpoint, and keys in access_key and secret_key")
	}
	return bucket, key, nil
}

func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(cmp.Or(text, "https://s3.amazonaws.com"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/")+u.RawQuery != "" {
		return nil, errors.New("endpoint must be http://HOST:PORT or https://HOST, without a path or a user")
	}
	return u, nil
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

// findCredentials returns the one provider that applies. The library's chains would try the instance's
// metadata, and fall back to no credentials in silence.
func (a *access) findCredentials() (*credentials.Credentials, error) {
	switch {
	case a.credentials == anonymous:
		return credentials.NewStaticV4("", "", ""), nil
	case a.credentials == fromRole:
		return roleCredentials()
	case a.keys.AccessKeyID != "":
		return credentials.NewStaticV4(a.keys.AccessKeyID, a.keys.SecretAccessKey, a.keys.SessionToken), nil
	}
	for _, c := range []*credentials.Credentials{credentials.NewEnvAWS(), credentials.NewFileAWSCredentials("", "")} {
		if v, err := c.GetWithContext(nil); err == nil && v.AccessKeyID != "" && v.SecretAccessKey != "" { // an error may quote the file
			return c, nil
		}
	}
	return nil, &connectors.SetupError{Problem: "found no usable keys for S3 in the environment, or in the profile of ~/.aws",
		Fix: "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or credentials: role on AWS, or credentials: none for a public bucket"}
}

func roleCredentials() (*credentials.Credentials, error) {
	role := &credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}}
	switch other, _ := firstVariable("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"); {
	case other == "AWS_WEB_IDENTITY_TOKEN_FILE": // only this service lies beyond a proxy
		role.Client.Transport = &http.Transport{DisableKeepAlives: true, Proxy: http.ProxyFromEnvironment}
	case other != "":
	case strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return nil, &connectors.SetupError{Problem: "credentials: role needs the instance's metadata, which AWS_EC2_METADATA_DISABLED forbids", Fix: "unset it, or give keys"}
	default:
		role.Endpoint = strings.TrimSuffix(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
	}
	return credentials.New(role), nil
}

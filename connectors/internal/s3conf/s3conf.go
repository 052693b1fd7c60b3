// Package s3conf holds the keys with which a connector reaches an S3 store.
package s3conf

import (
	"crypto/tls"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/netconf"
	"github.com/millrace/millrace/internal/objectstore"
	"github.com/millrace/millrace/operators/spec"
)

// Fields declares the keys. A connector may add values of `credentials` to a copy.
var Fields = []spec.Field{
	{Name: "endpoint", Type: spec.String, Secret: true, Example: "http://127.0.0.1:9000", Doc: "the address of a store other than Amazon's; defaults to `AWS_ENDPOINT_URL`"},
	{Name: "region", Type: spec.String, Example: "eu-central-1", Doc: "the bucket's region; defaults to `AWS_REGION`, or else Amazon is asked"},
	{Name: "credentials", Type: spec.Enum, Values: []string{objectstore.FromKeys, objectstore.FromRole, objectstore.Anonymous}, Default: objectstore.FromKeys,
		Doc: "`keys` takes them from the options below, else from `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, else from `~/.aws`; `role` asks for those of the instance, container or service account; `none` is for public buckets"},
	{Name: "access_key", Type: spec.String, Secret: true, Doc: "the ID of a key"},
	{Name: "secret_key", Type: spec.String, Secret: true, Doc: "its secret"},
	{Name: "session_token", Type: spec.String, Secret: true, Doc: "the token of a temporary key"},
	netconf.TLSField,
}

var wording = objectstore.Wording{
	Credentials: "credentials: ",
	Region:      "region: ",
	NoKeys:      "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or credentials: role on AWS, or credentials: none for a public bucket",
	Untrusted:   netconf.UntrustedFix,
	TooLarge:    "raise the store's limit, or lower roll.size and discard the rows that wait",
}

// Config is the values of Fields. The zero value takes everything from the environment.
type Config struct {
	access objectstore.Access
	tls    netconf.TLS
}

// Plan reads Fields. It opens no file.
func Plan(cfg spec.Config) (Config, error) {
	text := func(name string) string { return cfg.Get(name).Text }
	a := objectstore.Access{Endpoint: text("endpoint"), Region: text("region"), Credentials: text("credentials"),
		Keys: objectstore.Keys{ID: text("access_key"), Secret: text("secret_key"), Token: text("session_token")}}
	if _, err := objectstore.ParseEndpoint(a.Endpoint); err != nil {
		return Config{}, spec.Errorf(cfg.Get("endpoint").Pos, "range", "%v", err)
	}
	switch given := a.Keys != (objectstore.Keys{}); {
	case given && (a.Keys.ID == "" || a.Keys.Secret == ""):
		return Config{}, spec.Errorf(cfg.Pos, "missing-key", "a key needs both access_key and secret_key")
	case given && a.Credentials != objectstore.FromKeys:
		return Config{}, spec.Errorf(cfg.Get("credentials").Pos, "range", "credentials: %s takes no access_key", a.Credentials)
	}
	certificates, err := netconf.PlanTLS(cfg)
	return Config{a, certificates}, err
}

// Access returns how a connector that runs in env reaches the store.
func (c Config) Access(env connectors.Env) objectstore.Access {
	a := c.access
	a.TLS = func() (*tls.Config, error) { return c.tls.Client(env.Dir) }
	a.Wording, a.Outage = wording, env.Health().Outage
	return a
}

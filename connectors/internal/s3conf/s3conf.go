// Package s3conf holds the keys with which a connector reaches an S3 store.
package s3conf

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/storage/objectstore"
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
	{Name: "addressing", Type: spec.Enum, Values: objectstore.AddressingStyles,
		Doc: "`virtual` puts the bucket into the host name, and `path` into the path; defaults to `MILLRACE_S3_ADDRESSING`, or else to `auto`, which is `virtual` at Amazon, Google and Alibaba"},
	netconf.TLSField,
}

// SinkFields is Fields for a connector that writes.
var SinkFields = slices.Concat(Fields, []spec.Field{
	{Name: "encryption", Type: spec.Enum, Values: objectstore.EncryptionMethods, Doc: "the server-side encryption to ask for; defaults to `aws:kms` with `kms_key`, or else to the bucket's own"},
	{Name: "kms_key", Type: spec.String, Doc: "the ARN of the KMS key for new objects"},
})

var wording = objectstore.Wording{
	Credentials: "credentials: ",
	Region:      "region: ",
	Addressing:  "addressing: ",
	Encryption:  "encryption: ",
	KMSKey:      "kms_key: ",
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
func Plan(cfg spec.Config) (_ Config, err error) {
	text := func(name string) string { return cfg.Get(name).Text }
	a := objectstore.Access{Endpoint: text("endpoint"), Region: text("region"), Credentials: text("credentials"), Addressing: text("addressing")}
	if _, err := objectstore.ParseEndpoint(a.Endpoint); err != nil {
		return Config{}, spec.Errorf(cfg.Get("endpoint").Pos, "range", "%v", err)
	}
	if a.Keys, err = netconf.PlanSecrets(cfg, netconf.Resource, planKeys); err != nil {
		return Config{}, err
	}
	certificates, err := netconf.PlanTLS(cfg)
	if err == nil && certificates.Set && strings.HasPrefix(strings.ToLower(a.Endpoint), "http:") {
		err = spec.Errorf(cfg.Get("tls").Pos, "range", "tls needs an endpoint that begins with https://")
	}
	return Config{a, certificates}, err
}

// PlanSink is Plan for SinkFields.
func PlanSink(cfg spec.Config) (Config, error) {
	encryption := objectstore.Encryption{Method: cfg.Get("encryption").Text, KMSKey: cfg.Get("kms_key").Text}
	if err := encryption.CheckKey(); err != nil {
		return Config{}, spec.Errorf(cfg.Get("kms_key").Pos, "range", "kms_key %v", err)
	}
	c, err := Plan(cfg)
	c.access.Encryption = encryption
	return c, err
}

func planKeys(cfg spec.Config) (objectstore.Keys, error) {
	keys := objectstore.Keys{ID: cfg.Get("access_key").Text, Secret: cfg.Get("secret_key").Text, Token: cfg.Get("session_token").Text}
	switch given, from := keys != (objectstore.Keys{}), cfg.Get("credentials"); {
	case given && (keys.ID == "" || keys.Secret == ""):
		return keys, spec.Errorf(cfg.Pos, "missing-key", "a key needs both access_key and secret_key")
	case given && from.Text != objectstore.FromKeys:
		return keys, spec.Errorf(from.Pos, "range", "credentials: %s takes no access_key", from.Text)
	}
	return keys, nil
}

// Access returns how a connector that runs in env reaches the store.
func (c Config) Access(env connectors.Env) objectstore.Access {
	a := c.access
	a.Logger = env.Logger
	a.TLS = func() (*renew.TLS, error) { return c.tls.Open(env.Dir) }
	a.Wording, a.Outage = wording, env.Health().Outage
	return a
}

package catalog

import (
	"cmp"
	"net/url"
	"regexp"
	"strings"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/operators/spec"
)

// Field declares the block `catalog`.
var Field = spec.Field{Name: "catalog", Type: spec.Mapping, Required: true, Scalar: "url", Doc: "the REST catalog, with at most one of `token`, `oauth` and `sigv4`", Fields: []spec.Field{
	{Name: "url", Type: spec.String, Required: true, Secret: true, Example: "http://127.0.0.1:8181", Doc: "its address, without `/v1`"},
	{Name: "warehouse", Type: spec.String, Doc: "the warehouse, if the catalog has several"},
	{Name: "prefix", Type: spec.String, Doc: "what follows `/v1/` in its paths, unless the catalog overrides it"},
	{Name: "token", Type: spec.String, Secret: true, Doc: "a bearer token"},
	{Name: "oauth", Type: spec.Mapping, Doc: "gets and renews tokens with OAuth's client credentials", Fields: []spec.Field{
		{Name: "client_id", Type: spec.String, Required: true, Doc: "the client"},
		{Name: "client_secret", Type: spec.String, Required: true, Secret: true, Doc: "its secret"},
		{Name: "scope", Type: spec.String, Default: "catalog", Doc: "the scopes, with spaces between them"},
		{Name: "url", Type: spec.String, Secret: true, Doc: "the token endpoint; defaults to the catalog's `/v1/oauth/tokens`"},
	}},
	{Name: "sigv4", Type: spec.Mapping, Scalar: "service", Doc: "signs requests as AWS does, with the store's keys or role", Fields: []spec.Field{
		{Name: "service", Type: spec.String, Required: true, Example: "glue", Doc: "the signing name, such as `glue` or `s3tables`"},
		{Name: "region", Type: spec.String, Doc: "the catalog's region; defaults to the store's"},
	}},
	netconf.TLSField,
}}

var validToken = regexp.MustCompile(`^[!-~]*$`)

// Config is the value of Field.
type Config struct {
	url               string // ends with /v1
	warehouse, prefix string
	tls               netconf.TLS
	login             *renew.Value[login]
}

// login is how requests are authorized.
type login struct {
	token           string
	oauth           *oauth
	service, region string // of sigv4
}

// Plan reads Field. It opens no file.
func Plan(verb spec.Config) (c Config, err error) {
	cfg := verb.Get(Field.Name).Sub
	if err := checkURL(cfg.Get("url")); err != nil {
		return c, err
	}
	c.url = baseURL(*cfg)
	c.warehouse = cfg.Get("warehouse").Text
	c.prefix = cfg.Get("prefix").Text
	if c.login, err = netconf.PlanSecrets(*cfg, netconf.Resource, planLogin); err != nil {
		return c, err
	}
	if c.tls, err = netconf.PlanTLS(*cfg); err == nil && c.tls.Set && !c.usesTLS() {
		err = spec.Errorf(cfg.Get("tls").Pos, "range", "tls needs a url that begins with https://")
	}
	return c, err
}

func (c Config) usesTLS() bool {
	secure := func(url string) bool { return strings.HasPrefix(strings.ToLower(url), "https:") }
	client := c.login.Get().oauth
	return secure(c.url) || client != nil && secure(client.config.TokenURL)
}

// IsS3Tables reports whether the tables are in Amazon S3 Tables, through its own endpoint or that of Glue.
func (c Config) IsS3Tables() bool {
	return c.login.Get().service == "s3tables" || strings.Contains(c.warehouse, ":s3tablescatalog/")
}

func baseURL(cfg spec.Config) string { return strings.TrimRight(cfg.Get("url").Text, "/") + "/v1" }

func planLogin(cfg spec.Config) (l login, _ error) {
	l.token = strings.TrimSpace(cfg.Get("token").Text)
	client, signed := cfg.Get("oauth"), cfg.Get("sigv4")
	switch {
	case client.Set && signed.Set, l.token != "" && (client.Set || signed.Set):
		return l, spec.Errorf(cfg.Pos, "range", "catalog takes only one of token, oauth and sigv4")
	case !validToken.MatchString(l.token):
		return l, spec.Errorf(cfg.Get("token").Pos, "range", "token has a space or a special character; give it without the word Bearer")
	case signed.Set:
		l.service, l.region = signed.Sub.Get("service").Text, signed.Sub.Get("region").Text
	case client.Set:
		get := client.Sub.Get
		if err := checkURL(get("url")); err != nil && get("url").Text != "" {
			return l, err
		}
		l.oauth = &oauth{config: clientcredentials.Config{ClientID: get("client_id").Text, ClientSecret: get("client_secret").Text,
			Scopes: strings.Fields(get("scope").Text), TokenURL: cmp.Or(get("url").Text, baseURL(cfg)+"/oauth/tokens"), AuthStyle: oauth2.AuthStyleInParams}}
	}
	return l, nil
}

func checkURL(v spec.Value) error {
	if u, err := url.Parse(v.Text); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.ContainsAny(v.Text, "?#") {
		return spec.Errorf(v.Pos, "range", "url must be http://HOST:PORT/PATH or https://HOST/PATH, without a user or parameters; only REST catalogs are supported")
	}
	return nil
}

package netconf

import (
	"net/url"
	"regexp"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/operators/spec"
)

// urlParts matches a URL's scheme, hosts, path and query. net/url would refuse PostgreSQL's lists of hosts.
var urlParts = regexp.MustCompile(`(?s)^([^:/?]*://)?(?:[^/?#]*@)?([^/?]*)([^?]*)\??(.*)`)

// Place returns the part of a URL that no renewal may change. Positions and deliveries belong to what a connector
// has checked at its start, and a secret that comes with another server is not meant for this one.
type Place func(url string) string

// Server is the Place of a service that can have a token anywhere after its host.
func Server(address string) string {
	parts := urlParts.FindStringSubmatch(address)
	return parts[1] + parts[2]
}

// Resource is Server with the path.
func Resource(address string) string {
	return Server(address) + urlParts.FindStringSubmatch(address)[3]
}

// Database is all of a URL except its user and password.
func Database(address string) string {
	query, _ := url.ParseQuery(urlParts.FindStringSubmatch(address)[4]) // the connector reports a fault
	for _, name := range []string{"user", "password", "sslpassword"} {
		query.Del(name)
	}
	return Resource(address) + "?" + query.Encode()
}

// PlanSecrets returns what plan makes of a connector's options, and calls plan again when a file has renewed a
// secret among them. The options url and endpoint must keep their place. Until then it opens no file.
func PlanSecrets[T any](cfg spec.Config, place Place, plan func(spec.Config) (T, error)) (*renew.Value[T], error) {
	return renew.New(cfg.Pos.String(), cfg.Logger, func(in *renew.Inputs) (none T, _ error) {
		r := renewal{in: in, place: place}
		now := r.config(cfg)
		if r.err != nil {
			return none, r.err
		}
		return plan(now)
	})
}

// Refusal returns the error of a login that a server has refused. It is an outage if a renewal can end it.
func Refusal[T any](secrets *renew.Value[T], err error) error {
	if secrets.Refused() {
		return connectors.Transient(err)
	}
	return err
}

// renewal copies a configuration, with the current texts of its secrets.
type renewal struct {
	in    *renew.Inputs
	place Place
	err   error
}

func (r *renewal) config(cfg spec.Config) spec.Config {
	now := spec.Config{Pos: cfg.Pos, Values: map[string]spec.Value{}, Logger: cfg.Logger}
	for name, first := range cfg.Values {
		v := r.value(first)
		if (name == "url" || name == "endpoint") && v.Text != first.Text && r.place(v.Text) != r.place(first.Text) {
			r.err = spec.Errorf(v.Pos, "url", "more than the credentials have changed in %s; restart the process to use it", name)
		}
		now.Values[name] = v
	}
	return now
}

func (r *renewal) value(v spec.Value) spec.Value {
	switch {
	case v.Current == nil:
	case r.in.Renewal:
		v.Text = renew.Watch(r.in, v.Current)
	default: // a pipeline that is planned again must not fail for a later change
		renew.WatchFrom(r.in, v.Text, v.Current)
	}
	if v.Sub != nil {
		v.Sub = new(r.config(*v.Sub))
	}
	v.Map = slices.Clone(v.Map)
	for i, e := range v.Map {
		v.Map[i].Value = r.value(e.Value)
	}
	return v
}

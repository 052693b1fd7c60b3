package catalog

import (
	"cmp"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/storage/objectstore"
)

// Settings is what a catalog tells its clients. It can hold secrets.
type Settings map[string]any

func (s Settings) text(name string) string {
	text, _ := s[name].(string)
	return text
}

// merged lets later settings replace earlier ones.
func merged(all ...Settings) Settings {
	out := Settings{}
	for _, s := range all {
		maps.Copy(out, s)
	}
	return out
}

// Grant is how to reach the files whose URLs have a prefix.
type Grant struct {
	Prefix string
	Config Settings
}

// GrantFor returns the narrowest grant for a file, completed by the table's settings.
func (t *Table) GrantFor(path string) (best Grant) {
	for _, g := range t.Grants {
		if strings.HasPrefix(path, g.Prefix) && len(g.Prefix) >= len(best.Prefix) {
			best = g
		}
	}
	return Grant{best.Prefix, merged(t.Config, best.Config)}
}

// Endpoint returns the store's address, or "".
func (g Grant) Endpoint() string { return g.Config.text("s3.endpoint") }

// Region returns the bucket's region, or "".
func (g Grant) Region() string {
	return cmp.Or(g.Config.text("s3.region"), g.Config.text("client.region"))
}

// Encryption returns the server-side encryption that the catalog asks for, if any.
func (g Grant) Encryption() objectstore.Encryption {
	key := g.Config.text("s3.sse.key")
	switch strings.ToLower(g.Config.text("s3.sse.type")) {
	case "s3":
		return objectstore.Encryption{Method: objectstore.StoreKey}
	case "kms":
		return objectstore.Encryption{Method: objectstore.KMS, KMSKey: key}
	case "dsse-kms":
		return objectstore.Encryption{Method: objectstore.DualKMS, KMSKey: key}
	}
	return objectstore.Encryption{}
}

// Keys returns the vended keys, which are empty if there are none.
func (g Grant) Keys() objectstore.Keys {
	text := g.Config.text
	keys := objectstore.Keys{ID: text("s3.access-key-id"), Secret: text("s3.secret-access-key"), Token: text("s3.session-token")}
	if ms, err := strconv.ParseInt(text("s3.session-token-expires-at-ms"), 10, 64); err == nil {
		keys.Expires = time.UnixMilli(ms)
	}
	return keys
}

package pipecmd

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/query/infer"
)

// urlScheme matches the beginning of a URL.
var urlScheme = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+.-]+)://`)

// listedTable matches a name in a list with commas. A name can have one between double quotes.
var listedTable = regexp.MustCompile(`(?:"[^"]*"|[^,])+`)

// describeTables returns a source for each distinct table of --table, or without that flag the URL's one source.
func (cr *creator) describeTables(ctx context.Context, scheme, url string) (sources []*infer.Source, err error) {
	tables := listedTable.FindAllString(strings.Join(cr.tables, ","), -1)
	if tables == nil {
		tables = []string{""}
	}
	for _, table := range tables {
		s, err := cr.describe(ctx, scheme, url, strings.TrimSpace(table))
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(sources, func(other *infer.Source) bool { return slices.Equal(other.Options, s.Options) }) {
			sources = append(sources, s)
		}
	}
	return sources, nil
}

// databaseOf returns the path of a URL, or "".
func databaseOf(address string) string {
	if u, err := url.Parse(address); err == nil {
		return u.Path
	}
	return ""
}

// describe asks the connector of a URL's scheme for the source that reads it.
func (cr *creator) describe(ctx context.Context, scheme, url, table string) (*infer.Source, error) {
	verbs := map[string]*connectors.SourceSpec{}
	for _, s := range connectors.Default.Sources() {
		if s.Describer != nil {
			for _, scheme := range s.Describer.Schemes {
				verbs[scheme+"://"] = s
			}
		}
	}
	verb := verbs[strings.ToLower(scheme)+"://"]
	if verb == nil {
		return nil, term.Usagef("create cannot look at %s://, only at files, topics and %s; millrace list shows how to declare other sources",
			scheme, strings.Join(slices.Sorted(maps.Keys(verbs)), ", "))
	}
	limited, cancel := context.WithTimeout(ctx, cr.remote.Timeout)
	defer cancel()
	d, err := verb.Describer.Describe(limited, connectors.Env{Logger: cr.term.Logger()}, url, table)
	if err != nil {
		return nil, err
	}
	if d.Schema == dbcopy.Schema {
		cr.database = true
		return &infer.Source{Verb: verb.Name, Name: cmp.Or(strings.Trim(databaseOf(url), "/"), "database"), Options: d.Options}, nil
	}
	return infer.Remote(ctx, verb.Name, d)
}

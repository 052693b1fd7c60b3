package pipecmd

import (
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/cli/internal/infer"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors"
)

// urlScheme matches the beginning of a URL.
var urlScheme = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+.-]+)://`)

// describe asks the connector of a URL's scheme for the source that reads it.
func (cr *creator) describe(ctx context.Context, scheme, url string) (*infer.Source, error) {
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
	d, err := verb.Describer.Describe(limited, connectors.Env{Logger: cr.term.Logger()}, url, cr.table)
	if err != nil {
		return nil, err
	}
	return infer.Remote(ctx, verb.Name, d)
}

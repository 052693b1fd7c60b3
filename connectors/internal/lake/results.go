package lake

import (
	"context"
	"path"
	"regexp"
	"strings"

	"github.com/millrace/millrace/connectors"
)

// maxSearched bounds the search for earlier results, which delays a pipeline's first start.
const maxSearched = 10_000

// deliveryName matches the start of a file's name that is a connectors.Delivery.ID.
var deliveryName = regexp.MustCompile(`^[0-9a-f]{32}-\d+-\d{12}`)

// earlierResults is connectors.OutboxPlan.EarlierResults. A file does not name its pipeline, so any file counts that a
// sink of this format has written.
func (p *sinkPlan) earlierResults(ctx context.Context, env connectors.Env, place string, open func(connectors.Env) (Target, error)) (*connectors.EarlierResults, error) {
	t, err := open(env)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	found, searched := false, 0
	err = t.Keys(ctx, func(key string) bool {
		found = deliveryName.MatchString(path.Base(key)) && strings.HasSuffix(key, p.extension) && strings.Count(key, "/") == len(p.partitions)
		searched++
		return !found && searched < maxSearched
	})
	if found {
		return &connectors.EarlierResults{Target: "folder " + place, Remedy: "remove its files"}, nil
	}
	return nil, err
}

package pipecmd

import (
	"context"
	"errors"
	"strings"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/infer"
)

// guessTopic guesses from a topic's first records. Without any, it takes the topic's subject, which name
// may also be.
func guessTopic(ctx context.Context, cl *client.Client, registry codec.Registry, name string) (source *infer.Source, err error) {
	records, whole, err := infer.FirstRecords(ctx, cl, name)
	if topic, ok := strings.CutSuffix(name, "-value"); ok && errors.Is(err, client.ErrUnknownTopic) && infer.HasSubject(ctx, registry, topic) {
		name = topic
		records, whole, err = infer.FirstRecords(ctx, cl, name)
	}
	compacted, _ := infer.Compacted(ctx, cl, name) // the user may not be allowed to know
	table := infer.HoldsTable(records, compacted)
	switch empty := err == nil && len(records) == 0 || errors.Is(err, client.ErrUnknownTopic); {
	case empty && infer.HasSubject(ctx, registry, name) || err == nil && infer.Framed(records):
		source, err = infer.Registered(ctx, registry, name, records, whole, table)
	case err != nil:
		return nil, err
	case table:
		source, err = infer.Table(ctx, name, records, whole)
	default:
		source, err = infer.Topic(ctx, name, records, whole)
	}
	if err != nil && !errors.Is(err, codec.ErrTransient) {
		err = term.Usage(err)
	}
	return source, err
}

package ask

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// resolve returns the topic or the PIPELINE:NAME that a source of a SELECT names.
func (p *Plan) resolve(ctx context.Context, source *syntax.Source) (string, error) {
	if p.env.Readable != nil {
		return p.resolveSink(ctx, source)
	}
	if p.env.Session != nil {
		return p.resolveInSession(ctx, source)
	}
	if source.Literal || !topicname.Valid(source.Name) {
		return source.Name, nil
	}
	// A query has no right to list the topics, so it asks for each that the name can mean.
	spellings := spellingsOf(source)
	pipeline, name, dotted := strings.Cut(source.Name, ".")
	if len(spellings) == 1 && !dotted {
		return source.Name, nil
	}
	c := client.New(p.env.Cluster, client.Options{Logger: p.env.Logger})
	denied := false
	for _, topic := range spellings {
		switch _, err := c.DescribeTopic(ctx, topic); {
		case err == nil:
			return topic, nil
		case errors.Is(err, client.ErrNotAuthorized): // whether or not it exists
			denied = true
		case !errors.Is(err, client.ErrUnknownTopic):
			return source.Name, nil
		}
	}
	if !dotted {
		return source.Name, nil
	}
	found, err := p.findInPipeline(ctx, pipeline, name, source.Quoted)
	if isPipeline := p.env.read[foldUnless(source.Quoted, pipeline)] != nil; err != nil && (denied || !isPipeline) {
		return source.Name, nil
	}
	return found, err
}

func spellingsOf(source *syntax.Source) []string {
	return slices.Compact([]string{source.Name, foldUnless(source.Quoted, source.Name)})
}

func foldUnless(quoted bool, name string) string {
	if quoted {
		return name
	}
	return strings.ToLower(name)
}

// resolveInSession is resolve for a client of PostgreSQL, which reads sinks and copied tables.
func (p *Plan) resolveInSession(ctx context.Context, source *syntax.Source) (string, error) {
	found, err := p.resolveSink(ctx, source)
	if fault, ok := errors.AsType[*Error](err); !ok || fault.Kind != question.NotFound && fault.Kind != question.Forbidden {
		return found, err
	}
	if topic, copyErr := p.findCopyByTopic(ctx, source); topic != "" {
		return topic, copyErr
	}
	return "", err
}

// resolveSink is resolve for a query that reads only sinks.
func (p *Plan) resolveSink(ctx context.Context, source *syntax.Source) (string, error) {
	separator := "."
	if source.Literal {
		separator = ":"
	}
	parts := strings.Split(source.Name, separator)
	if len(parts) == 3 && !source.Literal { // all databases have the same schemas
		parts = parts[1:]
	}
	switch {
	case len(parts) == 2:
		return p.findInPipeline(ctx, parts[0], parts[1], source.Quoted)
	case len(parts) > 2 || source.Literal || p.env.Session == nil:
		return "", question.Errorf(question.NotFound, "%q is not the sink of a pipeline; write PIPELINE.SINK, or query a file or a plain topic with millrace query", source.Name)
	}
	var cause error
	for _, pipeline := range p.env.Session.SearchPath {
		found, err := p.findInPipeline(ctx, pipeline, parts[0], source.Quoted)
		fault, ok := errors.AsType[*Error](err)
		if !ok || fault.Kind != question.NotFound && fault.Kind != question.Forbidden {
			return found, err
		}
		if cause == nil && (fault.Kind == question.Forbidden || p.env.read[pipeline] != nil) {
			cause = err
		}
	}
	if cause != nil {
		return "", cause
	}
	return "", question.Errorf(question.NotFound, "the search path has no pipeline with the sink %q; write PIPELINE.%s, or connect with the pipeline's name as the database", source.Name, source.Name)
}

// findInPipeline returns PIPELINE:NAME for a sink, or the topic of a copied table. Unless they are quoted, the names can be in another case.
func (p *Plan) findInPipeline(ctx context.Context, pipeline, name string, quoted bool) (string, error) {
	pipeline = foldUnless(quoted, pipeline)
	forbidden := question.Errorf(question.Forbidden, "this token only reads tables that a pipeline of this process writes to a topic, and %s.%s is none; for anything else use the console's own login", pipeline, name)
	ofPipeline := func(sink string) bool { return strings.HasPrefix(sink, pipeline+":") }
	if p.env.Readable != nil && !slices.ContainsFunc(p.env.Readable, ofPipeline) {
		return "", forbidden
	}
	all, err := p.outputsOf(ctx, pipeline)
	if err != nil {
		return "", err
	}
	sink, err := all.Sink(name)
	if i := slices.IndexFunc(all.Sinks, func(s outputs.Sink) bool { return strings.EqualFold(s.Name, name) }); err != nil && i >= 0 && !quoted {
		name = all.Sinks[i].Name
		sink, err = all.Sink(name)
	}
	switch {
	case err != nil:
		if topic, err := p.findCopiedTable(ctx, all, name, quoted); topic != "" || err != nil {
			return topic, err
		}
		return "", p.unknownSink(ctx, all, name, err)
	case p.env.Readable != nil && !slices.Contains(p.env.Readable, pipeline+":"+sink.Name):
		return "", forbidden
	}
	return pipeline + ":" + name, nil
}

// unknownSink returns the error for a name that is no sink of a pipeline. It suggests only sinks that the visitor can read.
func (p *Plan) unknownSink(ctx context.Context, all *outputs.Outputs, name string, cause error) error {
	readable := *all
	var topics []string
	for _, sink := range all.Sinks {
		topics = append(topics, sink.Topic)
	}
	var rights map[string]client.TopicRights
	if p.env.Readable == nil && topics != nil {
		rights, _ = client.New(p.env.Cluster, client.Options{Logger: p.env.Logger}).TopicRights(ctx, topics...) // without them it suggests none
	}
	readable.Sinks = slices.DeleteFunc(slices.Clone(all.Sinks), func(sink outputs.Sink) bool {
		return rights[sink.Topic].Allowed&client.ReadOperation == 0 && !slices.Contains(p.env.Readable, all.Pipeline+":"+sink.Name)
	})
	if _, err := readable.Sink(name); err != nil {
		cause = err
	}
	return question.Errorf(question.NotFound, "%v", cause)
}

// outputsOf returns a pipeline's outputs. All inputs of a query get the same.
func (p *Plan) outputsOf(ctx context.Context, pipeline string) (*outputs.Outputs, error) {
	if all := p.env.read[pipeline]; all != nil {
		return all, nil
	}
	all, err := p.env.Memory.Outputs(ctx, p.env.Cluster, pipeline)
	for cause, kind := range map[error]question.Kind{outputs.ErrNone: question.NotFound, outputs.ErrInvalid: question.BadRow, client.ErrNotAuthorized: question.Forbidden, client.ErrRetriable: question.Unavailable} {
		if errors.Is(err, cause) {
			return nil, question.Errorf(kind, "%v", err)
		}
	}
	if err == nil {
		p.env.read[pipeline] = all
	}
	return all, err
}

package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/deadletter"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
)

// A pipeline finds all that it needs of the log at its start, also what only a later row or a second worker uses. A start
// and `lint --connect` make the same survey.

// untrimmedRetentionMs is the retention that a survey proposes for a topic which the pipeline would trim, but may not.
const untrimmedRetentionMs = "604800000"

// Survey compares the topics that a pipeline can come to use with the log.
type Survey struct {
	Missing  []MissingTopic
	Warnings []string // each says what is wrong, and what to do
}

// MissingTopic is a topic that does not exist, with the settings that the cluster accepts.
type MissingTopic struct {
	client.TopicSpec
	Family  bool  // Name is an example of the names that a sink's rows choose
	Refusal error // why the user cannot create it, or nil
}

// surveyTopics makes a Survey, and changes nothing. The stable names must be known.
func (s *Shard) surveyTopics(ctx context.Context, specs []client.TopicSpec) (found Survey, err error) {
	families, err := s.familySpecs(ctx)
	if err != nil {
		return found, err
	}
	var names, expiring, single []string
	for _, spec := range specs {
		names = append(names, spec.Name)
	}
	have, err := s.Client.TopicRights(ctx, names...)
	if err != nil {
		return found, err
	}
	for i, spec := range slices.Concat(specs, families) {
		isFamily := i >= len(specs)
		var fit client.Fit
		switch has := have[spec.Name]; {
		case isFamily || has.Missing:
			fit, err = s.Client.FitTopic(ctx, spec)
			if errors.Is(err, client.ErrNotAuthorized) && isTrimmed(spec.Name) && has.Allowed&client.DeleteOperation == 0 {
				fit.Spec.Tuning["retention.ms"] = untrimmedRetentionMs
			}
			if !errors.Is(err, client.ErrTopicExists) {
				found.Missing = append(found.Missing, MissingTopic{fit.Spec, isFamily, err})
			}
		case topicname.PipelineOf(spec.Name) != "" && has.Allowed != 0: // the settings of other topics are the user's choice
			fit, err = s.describeOwn(ctx, spec.Name)
		default:
			continue
		}
		if mayPass(ctx, err) {
			return found, err
		}
		if fit.Expiry != nil {
			expiring = append(expiring, fmt.Sprintf("%s (%s)", spec.Name, strings.Join(fit.Expiry, " ")))
		}
		if fit.Replicas == 1 {
			single = append(single, spec.Name)
		}
		if isFamily && errors.Is(err, client.ErrNotAuthorized) {
			found.Warnings = append(found.Warnings, fmt.Sprintf("rows choose topics such as %s, which this user may not create, so a row for a missing topic fails; "+
				"create each topic before its first row, as `millrace lint --connect` prints, or grant create on their prefix", spec.Name))
		}
	}
	if expiring != nil {
		found.Warnings = append(found.Warnings, "retention deletes rows that the pipeline would keep, in "+strings.Join(expiring, ", ")+
			"; raise these limits if the cluster allows it, or read the rows and end every outage before they expire")
	}
	if brokers, _ := s.Client.CountBrokers(ctx); single != nil && brokers > 1 { // without the count, nothing is known
		found.Warnings = append(found.Warnings, fmt.Sprintf("the cluster has %d brokers, but keeps one replica of %s, so one lost disk loses state or results; "+
			"add replicas to existing topics, and raise the brokers' default.replication.factor", brokers, strings.Join(single, ", ")))
	}
	return found, nil
}

// mayPass reports whether an error says nothing about the set-up, so that another attempt can succeed.
func mayPass(ctx context.Context, err error) bool {
	return err != nil && (retriable(err) && !errors.Is(err, client.ErrNotAuthorized) || ctx.Err() != nil)
}

// isTrimmed reports whether a topic is an outbox, an intake or the exchange topic.
func isTrimmed(topic string) bool {
	pipeline := topicname.PipelineOf(topic)
	suffix := topic[len(pipeline):]
	return suffix == topicname.ExchangeSuffix || strings.HasPrefix(suffix, topicname.Outbox) || strings.HasPrefix(suffix, topicname.Intake)
}

// describeOwn returns the replicas of an existing internal topic, and the limits at which a trimmed topic loses rows.
func (s *Shard) describeOwn(ctx context.Context, topic string) (fit client.Fit, err error) {
	t, err := s.Client.DescribeTopic(ctx, topic)
	if err == nil && len(t.Partitions) > 0 {
		fit.Replicas = len(t.Partitions[0].Replicas)
	}
	if err != nil || !isTrimmed(topic) {
		return fit, err
	}
	configs, err := s.Client.TopicConfigs(ctx, topic)
	for _, name := range []string{"retention.ms", "retention.bytes"} {
		if value := configs[name]; value != "" && value[0] != '-' {
			fit.Expiry = append(fit.Expiry, name+"="+value)
		}
	}
	return fit, err
}

// workerSpecs returns the topics that the workers can come to use.
func (s *Shard) workerSpecs(ctx context.Context) ([]client.TopicSpec, error) {
	specs, err := s.Log.Specs(ctx)
	specs = append(specs, statuslog.NewTopic(s.Plan.Graph.Name).Spec())
	if s.Plan.HasLateTopic() {
		specs = append(specs, committed.LateSpec(s.Plan))
	}
	for _, n := range s.Plan.Outboxes() {
		specs = append(specs, committed.TrimmedSpec(s.Plan.OutboxTopic(s.Last.Names.Of(n)), int32(plan.Writers(n))))
	}
	if s.mostWorkers() > 1 {
		specs = append(specs, committed.DistributedSpecs(s.Plan)...)
	}
	for _, c := range outputs.Of(s.Plan.Graph).Copies {
		specs = append(specs, newtopic.StatesSpec(c.Topics.States()))
	}
	return specs, err
}

// familySpecs returns an example topic of each sink whose rows choose their topics.
func (s *Shard) familySpecs(ctx context.Context) (specs []client.TopicSpec, _ error) {
	add := func(name string, use newtopic.Use) error {
		spec, err := newtopic.Spec(ctx, s.Client, name, use)
		specs = append(specs, spec)
		if errors.Is(err, client.ErrNotAuthorized) { // the ACLs may name each topic
			return nil
		}
		return err
	}
	var errs []error
	for _, n := range s.Plan.Graph.Nodes {
		if n.Sink != nil && n.Sink.TopicPrefix != "" {
			errs = append(errs, add(n.Sink.TopicPrefix+"SUFFIX", newtopic.Use{Table: n.Table != nil, Writes: true, Forwards: n.Forwards}))
		}
	}
	for _, c := range outputs.Of(s.Plan.Graph).Copies {
		errs = append(errs, add(c.Topics.Of("SCHEMA", "TABLE"), newtopic.Use{Table: true, Writes: true}))
	}
	return specs, errors.Join(errs...)
}

// mostWorkers returns how many workers can share the pipeline.
func (s *Shard) mostWorkers() int {
	if g := s.Plan.Graph; !s.AtLeastOnce && g.Unspreadable() == "" {
		return min(g.Options.Workers, g.Options.StatePartitions)
	}
	return 1
}

// surveyAtStart logs the warnings of a survey. It fails if an outbox cannot be created, which a take-over would find
// only after it has fenced the running worker.
func (s *Shard) surveyAtStart(ctx context.Context) error {
	specs, err := s.workerSpecs(ctx)
	if err != nil {
		return err
	}
	found, err := s.surveyTopics(ctx, specs)
	if err != nil {
		return err
	}
	for _, text := range found.Warnings {
		s.Logger.Warn(text)
	}
	var denied []string
	for _, m := range found.Missing {
		if errors.Is(m.Refusal, client.ErrNotAuthorized) && !m.Family {
			denied = append(denied, m.Name)
		}
		if strings.HasPrefix(m.Name, s.Plan.OutboxTopic("")) {
			err = cmp.Or(err, m.Refusal)
		}
	}
	if denied != nil {
		s.Logger.Warn("this user may not create " + strings.Join(denied, ", ") + "; `millrace lint --connect` prints their settings")
	}
	return err
}

// createLaterTopics creates the topics for late rows and for further workers, and checks their ACLs. Only a new pipeline
// is refused without the first, since one that has run may never have a late row.
func (s *Shard) createLaterTopics(ctx context.Context) error {
	if s.Plan.HasLateTopic() {
		switch err := s.ensureLateTopic(ctx, true); {
		case err == nil:
		case mayPass(ctx, err) || s.Last.FoundNone():
			return fmt.Errorf("keep late rows in topic %s: %w", s.Plan.LateTopic(), err)
		default:
			s.Logger.Warn("a late row would stop the pipeline, because " + oneLine.Replace(err.Error()))
		}
	}
	if s.mostWorkers() <= 1 || s.Distributed() {
		return nil
	}
	needs := s.Rights.distributedNeeds(s.mostWorkers())
	err := s.Rights.check(ctx, needs)
	if err == nil {
		err = s.Log.CreateDistributed(ctx, new(layout.Layout))
	}
	if err == nil && s.Rights.deniesID(ctx, needs.ShardIDs[0]) {
		err = needs.Explain(kerr.TransactionalIDAuthorizationFailed, nil, true)
	}
	if err = s.Rights.explain(ctx, needs, err); err == nil || mayPass(ctx, err) {
		return err
	}
	s.warnOfOneWorker(err)
	return nil
}

// Survey returns what `lint --connect` shows. Beyond a start's survey, it has the topic of `pipeline replay-errors`, and
// warnings for the ACLs and settings that a start would refuse. It changes nothing. copies are the topics of the tables that
// its databases have now.
func (s *Shard) Survey(ctx context.Context, copies []string) (Survey, error) {
	if _, err := s.Client.DescribeTopic(ctx, s.Plan.SplitsTopic()); err == nil {
		if last, err := s.Log.Preview().ReadEpoch(ctx); err == nil { // otherwise the nodes' own names are the best guess
			s.Last.Names.StableNames = last.Names.StableNames
		}
	}
	specs, err := s.workerSpecs(ctx)
	if err != nil {
		return Survey{}, err
	}
	for _, topic := range copies {
		spec, err := newtopic.Spec(ctx, s.Client, topic, newtopic.Use{Table: true, Writes: true})
		if err != nil {
			return Survey{}, err
		}
		specs = append(specs, spec)
	}
	needs := s.Rights.needs()
	needs.Topics = append(needs.Topics, plan.Compacted(s.Plan.StatusTopic()))
	if s.mostWorkers() > 1 {
		needs.Topics = append(needs.Topics, s.Plan.DistributedTopics()...)
	}
	if s.Plan.HasDeadLetters() {
		specs = append(specs, deadletter.NewBook(s.Client, s.Plan.RedriveTopic()).Spec())
		needs.Topics = append(needs.Topics, plan.Compacted(s.Plan.RedriveTopic()))
	}
	found, err := s.surveyTopics(ctx, specs)
	if err != nil {
		return found, err
	}
	have, err := s.Rights.onTopics(ctx, needs)
	if err != nil {
		return found, err
	}
	for topic, has := range have {
		if has.Missing && isTrimmed(topic) && has.Allowed != 0 && has.Allowed&client.CreateOperation == 0 { // the proposed settings make DELETE needless
			has.Allowed |= client.DeleteOperation
			have[topic] = has
		}
	}
	faults := []error{needs.CheckTopics(have)}
	for _, spec := range specs {
		if has := have[spec.Name]; !has.Missing && has.Allowed != 0 && topicname.PipelineOf(spec.Name) != "" {
			faults = append(faults, s.Log.CheckOwnTopic(ctx, spec))
		}
	}
	for _, fault := range faults {
		if fault != nil {
			found.Warnings = append(found.Warnings, oneLine.Replace(fault.Error()))
		}
	}
	return found, nil
}

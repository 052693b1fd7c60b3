package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
)

// ListPipelines returns the sorted names of the pipelines that have run on a cluster, or have failed to start. It finds
// a pipeline if the caller may describe its status topic, or else both its splits topic and its group.
func ListPipelines(ctx context.Context, cluster client.Cluster) ([]string, error) {
	return overview.Pipelines(ctx, cluster)
}

// ReportFailure records why a pipeline could not be started, for failures before Open; Open and Run report their own.
// The caller must hide secrets in err. A pipeline without workers then shows as failed. A running pipeline keeps its
// status, and has LastError.Refused until a worker starts or ReportFailure is called with nil. A call with nil also
// ends the status failed, if ReportFailure has caused it. An error that is reported again while it still applies keeps
// its first time.
//
// If err has a method Advice() string, its result follows the error's text for as long as the error applies.
func ReportFailure(ctx context.Context, cluster client.Cluster, name string, err error) error {
	if !overview.IsPipelineName(name) {
		return fmt.Errorf("%q cannot be the name of a pipeline", name)
	}
	c, topic := client.New(cluster, client.Options{}), statuslog.NewTopic(name)
	if err != nil {
		failure := statuslog.Failure{Text: statuslog.Shorten(err.Error()), At: time.Now()}
		if advised, ok := err.(interface{ Advice() string }); ok {
			failure.Advice = statuslog.Shorten(advised.Advice())
		}
		o, _ := Observe(name).Overview(ctx, cluster) // if that fails, the error is written again
		if o.LastError.Text == failure.WithAdvice() && (o.LastError.Refused || o.Status == StatusFailed) {
			return nil
		}
		return topic.Fail(ctx, c, failure, false)
	}
	if err := topic.CatchUp(ctx, c); err != nil && !errors.Is(err, client.ErrUnknownTopic) {
		return err
	}
	last := topic.Board().Failure
	if !last.Refused && (!last.Fatal || last.Worker != "") {
		return nil
	}
	last.Refused, last.Fatal = false, false
	return topic.Write(ctx, c, statuslog.Entry{Key: statuslog.FailureKey, Value: last})
}

// reportTimeout bounds the report of a pipeline that could not be opened.
const reportTimeout = 3 * time.Second

// reportOpenFailure records why Open has failed.
func (p *Pipeline) reportOpenFailure(cause error) {
	o := &p.options
	if o.Cluster == nil || o.unreported {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
	defer cancel()
	failure := statuslog.Failure{Text: o.Graph.Hide(cause.Error()), Worker: o.Worker, At: time.Now()}
	if err := statuslog.NewTopic(o.Graph.Name).Fail(ctx, p.shard.Client, failure, false); err != nil {
		p.shard.Logger.Debug("could not report the failure", "error", err)
	}
}

// startReporter starts the reporter, which writes the run's reports to the status topic and reads pauses and holds from
// it.
func (p *Pipeline) startReporter(ctx context.Context) *statuslog.Reporter {
	o, s := &p.options, p.shard
	self := statuslog.Report{Worker: o.Worker, Version: s.Version, Build: statuslog.Build(), Console: o.Console, File: o.File}
	self.Host, _ = os.Hostname() // the host and the directory are optional in a report
	self.Dir, _ = filepath.Abs(o.Dir)
	for _, f := range s.Plan.Sources {
		for _, topic := range connector.LogTopics(f.Head.Source).Names() {
			self.Topics = append(self.Topics, statuslog.NamedTopic{Source: f.Head.Name, Topic: topic})
		}
	}
	sinks := outputs.Of(o.Graph)
	if !s.Plan.Temporary {
		sinks.Resumable()
	}
	described, err := sinks.Encode()
	if err != nil {
		s.Logger.Warn("queries and dashboards will not find this pipeline's sinks", "error", err)
	}
	return statuslog.Start(ctx, statuslog.ReporterOptions{
		Client: s.Client, Pipeline: o.Graph.Name, Principal: o.Principal, Logger: s.Logger, Progress: s.Progress, Self: self, Mute: o.unreported,
		Graph: o.Graph, Outputs: described,
	})
}

// paused reports whether the shards must not read, and returns a channel that is closed when that may have changed.
func (p *Pipeline) paused() (bool, <-chan struct{}) {
	pause, _, changed := p.reporter.Orders()
	return pause.On, changed
}

// awaitHold waits until the pipeline is held, if held is true, or else until it is not held. It returns false if ctx
// ends first.
func (p *Pipeline) awaitHold(ctx context.Context, held bool) bool {
	for ctx.Err() == nil {
		_, hold, changed := p.reporter.Orders()
		if hold.On == held {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return false
}

// MatchedTopics returns the sorted topics that the patterns of the sources have matched since the pipeline was opened,
// including deleted ones. The rows that this worker shows can come from any of them.
func (p *Pipeline) MatchedTopics() []string { return p.shard.Progress.MatchedTopics() }

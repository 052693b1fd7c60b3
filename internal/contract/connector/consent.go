package connector

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/text/shell"
)

// GapConsent is the service that tells a source whether the run has --accept-gap.
type GapConsent func() bool

// AcceptsGap reports whether the run has --accept-gap.
func AcceptsGap(env connectors.Env) bool {
	accepts, ok := connectors.Service[GapConsent](env)
	return ok && accepts()
}

// Rewritten returns the error of a source whose input has changed after it was read. otherwise has the remedies that
// keep the pipeline's state.
func Rewritten(env connectors.Env, problem, otherwise string) error {
	if _, temporary := connectors.Service[connectors.TemporaryLog](env); temporary || env.Pipeline == "" {
		return &connectors.SetupError{Problem: problem, Fix: "start again once the file is complete"}
	}
	return &connectors.SetupError{Problem: problem,
		Fix: "to compute everything again from the input as it is now, run " + shell.Rewind(env.Pipeline, "earliest --accept-gap") + ", whose preview names the sinks that keep their old rows; " + otherwise}
}

// RefuseTemporaryLog is the check of a source that acknowledges what it receives, so that the sender forgets it.
func RefuseTemporaryLog(env connectors.Env) error {
	if _, temporary := connectors.Service[connectors.TemporaryLog](env); !temporary {
		return nil
	}
	return &connectors.SetupError{Problem: "it tells senders that their rows are stored, but this run keeps nothing, so a restart would lose them",
		Fix: "run with --data DIR or --brokers (in a Go program, the option Data or Brokers)"}
}

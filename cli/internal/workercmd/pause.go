package workercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/run/pipeview"
	"github.com/millrace/millrace/internal/wait"
)

// pausePoll is how often pause asks whether the workers have paused.
const pausePoll = 200 * time.Millisecond

func pause(t *term.Terminal) *cobra.Command {
	at := newTarget(t)
	var reason string
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "pause PIPELINE",
		Short: "Make a pipeline's workers stop reading, until it is resumed",
		Long: `Make all workers of a pipeline stop reading their sources, and wait until they have committed the
results of what they have read. PIPELINE is a name or a file.

The pause is kept in the log, so it also holds for standbys and for workers that start later.
Workers still answer reads by key, accept HTTP and MQTT messages, and deliver rows that wait for a
remote sink. Retention goes on: input that it deletes during a long pause is lost to the pipeline.

It needs read and write on the topic NAME.pipeline-status.`,
		Example: `  millrace pipeline pause shop --reason "the warehouse is being moved" --brokers kafka-1:9092`,
		Args:    term.ExactArgs("a pipeline's name or file"),
		RunE: func(c *cobra.Command, args []string) error {
			return at.with(c, args[0], func(ctx context.Context, p *pipeline) error {
				if err := engine.Pause(ctx, p.Cluster, p.Name, engine.PauseInfo{By: at.caller(), Reason: reason}); err != nil {
					return at.explainUnknown(c, fmt.Errorf("pause: %w", err))
				}
				observer := engine.Observe(p.Name)
				outcome, err := awaitPause(ctx, p.Name, timeout, func() (engine.Overview, error) { return at.overview(ctx, c, p.Cluster, observer) })
				if err == nil {
					_, err = fmt.Fprintln(t, outcome)
				}
				return err
			})
		},
	}
	at.addFlags(c)
	c.Flags().StringVar(&reason, "reason", "", "why it is paused, for pipeline list and the console")
	term.DurationVar(c.Flags(), &timeout, "wait", time.Minute, "how long to wait for the workers; 0 does not wait")
	return c
}

// awaitPause waits until no worker reads, and returns a sentence about that.
func awaitPause(ctx context.Context, name string, timeout time.Duration, look func() (engine.Overview, error)) (string, error) {
	for began := time.Now(); timeout > 0; {
		switch o, err := look(); {
		case errors.Is(err, client.ErrNotAuthorized):
			return fmt.Sprintf("%s is asked to pause; cannot wait for its workers: %s", name, missingToObserve(name, err)), nil
		case err != nil:
			return "", fmt.Errorf("%s is asked to pause, but its workers cannot be seen: %w", name, err)
		case o.Pause == nil:
			return "", fmt.Errorf("someone has resumed %s meanwhile", name)
		case o.Held:
			return name + " is held by a command, and stays paused after that", nil
		case len(o.Workers) == 0:
			return name + " is paused; it has no worker now, and one that starts will wait", nil
		case o.Status == engine.StatusPaused:
			return fmt.Sprintf("%s is paused, at epoch %d", name, o.Epoch), nil
		case time.Since(began) >= timeout:
			return "", fmt.Errorf("%s is still %s after %v%s; the pause stays in force until `millrace pipeline resume %[1]s`", name, o.Status, timeout, whyUnpaused(name, o))
		}
		if err := wait.For(ctx, pausePoll); err != nil {
			return "", fmt.Errorf("%s is asked to pause, but its workers have not paused yet: %w", name, err)
		}
	}
	return name + " is asked to pause", nil
}

// whyUnpaused names the workers that know of no pause, if there are any.
func whyUnpaused(name string, o engine.Overview) string {
	var deaf []string
	for _, w := range o.Workers {
		if w.Status == "" && len(w.Shards) > 0 {
			deaf = append(deaf, "worker "+w.Name)
		}
	}
	if deaf == nil {
		return ""
	}
	return fmt.Sprintf(": %s cannot be paused, probably for lack of read and write on the topic %s.pipeline-status", strings.Join(deaf, " and "), name)
}

// caller returns who gives the command: the log's user if there is one, or else the system's.
func (t *target) caller() string {
	name := t.cluster.Security.Principal()
	if account, err := user.Current(); err == nil && (name == "" || name == remote.Anonymous) {
		name = account.Username
	}
	if host, err := os.Hostname(); err == nil {
		return cmp.Or(name, "someone") + " on " + host
	}
	return name
}

func resume(t *term.Terminal) *cobra.Command {
	at := newTarget(t)
	c := &cobra.Command{
		Use:   "resume PIPELINE",
		Short: "End a pipeline's pause",
		Long: `Let the workers of a paused pipeline continue where they were. PIPELINE is a name or a file.
The command starts no worker. It also ends the pause that an interrupted rewind has left.

It needs read and write on the topic NAME.pipeline-status.`,
		Example: `  millrace pipeline resume shop --brokers kafka-1:9092`,
		Args:    term.ExactArgs("a pipeline's name or file"),
		RunE: func(c *cobra.Command, args []string) error {
			return at.with(c, args[0], func(ctx context.Context, p *pipeline) error {
				before, unseen := at.overview(ctx, c, p.Cluster, engine.Observe(p.Name)) // only for the message
				if err := engine.Resume(ctx, p.Cluster, p.Name); err != nil {
					return at.explainUnknown(c, fmt.Errorf("resume: %w", err))
				}
				outcome := "is resumed"
				if unseen == nil && before.Pause == nil {
					outcome = "was not paused; it is " + string(before.Status)
				} else if unseen == nil && before.Held { // its workers wait outside the group, where nothing shows them
					outcome += "; workers that waited continue"
				} else if unseen == nil && len(before.Workers) == 0 {
					outcome += "; it has no worker now"
				}
				_, err := fmt.Fprintln(t, p.Name, outcome)
				return err
			})
		},
	}
	at.addFlags(c)
	return c
}

// pauseNote says who has paused or holds a pipeline, and why.
func pauseNote(p pipeview.Pipeline) string {
	note := "paused"
	if p.Pause.Held {
		note = "held"
	} else if p.State != engine.StatusPaused {
		note = "asked to pause"
	}
	note += " " + age(p.Pause.At) + " ago"
	if p.Pause.By != "" {
		note += " by " + p.Pause.By
	}
	if p.Pause.Reason != "" {
		note += ": " + p.Pause.Reason
	}
	if p.Pause.Held {
		note += "; if that command has ended, repeat it"
	}
	return note
}

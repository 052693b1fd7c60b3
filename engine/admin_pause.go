package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
)

// PauseInfo says who has paused a pipeline, why and when. A zero At means now.
type PauseInfo = overview.PauseInfo

const (
	// holdTimeout is how long Hold waits for workers: for their last epoch, or for their sessions to expire.
	holdTimeout = 2 * time.Minute
	// noReportTimeout is how long Hold waits for a worker that writes no status reports. Such a worker does not see the
	// hold, so it leaves the group only if it is dead and its session expires.
	noReportTimeout = 30 * time.Second
	holdPoll        = 100 * time.Millisecond
	// undoTimeout bounds the release of a hold that has failed.
	undoTimeout = 5 * time.Second
)

// Pause makes all workers of a pipeline stop reading their sources until Resume, including workers that start later.
// They keep their state, answer reads by key, accept what is sent to their intakes, and deliver what waits in outboxes.
// Pause does not wait for them: the Overview has StatusPaused once all results are committed.
//
// It needs read and write on the topic NAME.pipeline-status, and fails with ErrUnknownPipeline if no such
// pipeline has run. To pause a paused pipeline changes at most the reason.
func Pause(ctx context.Context, cluster client.Cluster, name string, why PauseInfo) error {
	c, topic, err := openStatus(ctx, cluster, name)
	if err != nil {
		return err
	}
	order := orderOf(why)
	if was, _, _ := topic.Orders(); was.On {
		if order.Reason == "" || order.Reason == was.Reason {
			return nil
		}
		order.At = was.At
	}
	return topic.Write(ctx, c, statuslog.Entry{Key: statuslog.PauseKey, Value: order})
}

// Resume ends a pause, and also a Hold. It needs what Pause needs, and does nothing to a pipeline that is not paused.
func Resume(ctx context.Context, cluster client.Cluster, name string) error {
	c, topic, err := openStatus(ctx, cluster, name)
	if err != nil {
		return err
	}
	pause, hold, _ := topic.Orders()
	var ends []statuslog.Entry
	for _, order := range []statuslog.Order{pause, hold} {
		if order.On {
			ends = append(ends, statuslog.Entry{Key: order.Key, Value: statuslog.Order{At: time.Now()}})
		}
	}
	return topic.Write(ctx, c, ends...)
}

// Hold makes all workers of a pipeline stop cleanly, leave its group and wait inside Run, so that the caller can
// change its state and positions. It returns once the group is empty, and fails if that takes two minutes.
// It needs what Pause needs, and describe on the group.
//
// release lets the workers return, to run or to be paused as before. Until then the pipeline shows as paused, even if
// the caller dies. Resume ends a hold, and another Hold replaces it; release then does nothing.
func Hold(ctx context.Context, cluster client.Cluster, name string, why PauseInfo) (release func(context.Context) error, err error) {
	h, err := newHold(ctx, cluster, name, orderOf(why))
	if err != nil {
		return nil, err
	}
	return h.release, nil
}

// hold is an order that Hold has written to the status topic. holder is its random ID.
type hold struct {
	client *client.Client
	topic  *statuslog.Topic
	holder string
	was    statuslog.Order // the order that this hold has replaced
}

func newHold(ctx context.Context, cluster client.Cluster, name string, order statuslog.Order) (*hold, error) {
	c, topic, err := openStatus(ctx, cluster, name)
	if err != nil {
		return nil, err
	}
	_, was, _ := topic.Orders()
	order.Holder = rand.Text()
	h := &hold{c, topic, order.Holder, was}
	if err = topic.Write(ctx, c, statuslog.Entry{Key: statuslog.HoldKey, Value: order}); err == nil {
		err = awaitEmptyGroup(ctx, c, topic, name)
	}
	if err != nil {
		return nil, errors.Join(err, h.undo(ctx))
	}
	return h, nil
}

// undo ends a hold whose work has not begun, even if ctx has ended.
func (h *hold) undo(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	if h.was.On { // the earlier holder may have left work unfinished
		return h.replace(ctx, h.was)
	}
	return h.release(ctx)
}

// inForce reports whether nobody has ended or replaced the hold, or deleted the pipeline.
func (h *hold) inForce(ctx context.Context) (bool, error) {
	err := h.topic.CatchUp(ctx, h.client)
	if errors.Is(err, client.ErrUnknownTopic) {
		return false, nil
	}
	_, now, _ := h.topic.Orders()
	return now.Holder == h.holder, err
}

func (h *hold) release(ctx context.Context) error {
	return h.replace(ctx, statuslog.Order{At: time.Now()})
}

func (h *hold) replace(ctx context.Context, next statuslog.Order) error {
	if stands, err := h.inForce(ctx); !stands || err != nil {
		return err
	}
	return h.topic.Write(ctx, h.client, statuslog.Entry{Key: statuslog.HoldKey, Value: next})
}

// awaitEmptyGroup waits until all workers have left the group. A worker that joins afterwards reads the hold before it
// takes over.
func awaitEmptyGroup(ctx context.Context, c *client.Client, topic *statuslog.Topic, name string) error {
	for began := time.Now(); ; {
		workers, err := membership.Describe(ctx, c, name)
		if err != nil || len(workers) == 0 {
			return err
		}
		if err := topic.CatchUp(ctx, c); err != nil {
			return err
		}
		var names []string
		for _, w := range workers {
			if _, reports := topic.Board().Of(w.Name, w.Version); !reports && time.Since(began) > noReportTimeout {
				return fmt.Errorf("worker %s of pipeline %s cannot be paused: it does not report its status, and may lack read and write on the topic %s; stop it first", w.Name, name, topic.Name())
			}
			names = append(names, w.Name)
		}
		if time.Since(began) > holdTimeout {
			return fmt.Errorf("these workers of pipeline %s have not stopped within %v: %s; see their logs, or stop them first", name, holdTimeout, strings.Join(names, ", "))
		}
		if err := wait.For(ctx, holdPoll); err != nil {
			return err
		}
	}
}

func orderOf(why PauseInfo) statuslog.Order {
	if why.At.IsZero() {
		why.At = time.Now()
	}
	return statuslog.Order{On: true, By: statuslog.Shorten(why.By), Reason: statuslog.Shorten(why.Reason), At: why.At}
}

// openStatus reads a pipeline's status topic. It creates the topic if the pipeline has run without one, as when ACLs denied it.
func openStatus(ctx context.Context, cluster client.Cluster, name string) (*client.Client, *statuslog.Topic, error) {
	c, topic := client.New(cluster, client.Options{}), statuslog.NewTopic(name)
	if !overview.IsPipelineName(name) {
		return nil, nil, fmt.Errorf("%w %q", ErrUnknownPipeline, name)
	}
	err := topic.CatchUp(ctx, c)
	if !errors.Is(err, client.ErrUnknownTopic) {
		return c, topic, err
	}
	switch _, err = c.DescribeTopic(ctx, name+topicname.SplitsSuffix); {
	case errors.Is(err, client.ErrUnknownTopic):
		err = fmt.Errorf("%w %q", ErrUnknownPipeline, name)
	case err == nil:
		err = topic.Create(ctx, c)
	}
	return c, topic, err
}

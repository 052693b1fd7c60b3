package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/engine"
)

// recessLasts is longer than a session, and than the time after which a table counts as quiet.
const recessLasts = 8 * time.Second

// recess pauses or holds the pipeline for a while. No result may depend on that.
type recess struct {
	step int
	hold bool
}

func (r recess) String() string {
	if r.hold {
		return fmt.Sprintf("the pipeline is held at step %d, and released", r.step)
	}
	return fmt.Sprintf("the pipeline is paused at step %d, and resumed", r.step)
}

func (r recess) play(w *world) {
	var k *worker
	if w.fleet == nil {
		if k = w.interrupt(r.step); k == nil {
			return
		}
		time.AfterFunc(time.Second, k.link.release)
		defer w.catchUp()
	}
	ctx, cluster := context.Background(), w.client.Cluster()
	end := func(ctx context.Context) error { return engine.Resume(ctx, cluster, "p") }
	var err error
	if r.hold {
		end, err = engine.Hold(ctx, cluster, "p", engine.PauseInfo{})
	} else {
		err = engine.Pause(ctx, cluster, "p", engine.PauseInfo{})
	}
	time.Sleep(recessLasts)
	if errors.Is(err, engine.ErrUnknownPipeline) { // no worker has come that far
		return
	} else if err != nil {
		violated("a run stalls", "the pipeline cannot be paused: %v", err)
	}
	if k != nil && k.pipeline.Status() == engine.StatusPaused {
		before := k.pipeline.Stats()
		time.Sleep(recessLasts)
		if now := k.pipeline.Stats(); now.RowsIn != before.RowsIn || now.RowsOut != before.RowsOut {
			violated("a paused pipeline works", "it has read %d rows and written %d", now.RowsIn-before.RowsIn, now.RowsOut-before.RowsOut)
		}
	}
	check(end(ctx))
}

package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/log/internal/meta"
)

// A second history of one partition shows that another cluster may need any object. Its leader records it
// in the metadata, so that no node deletes anything, also after a restart or once the topic is deleted.
// A claim settles whose history counts, and turns the other into orphans.

var errForked = errors.New(`nothing is deleted while the tier has a second history: see "millrace cluster info"`)

// forked reports whether a chain shows a second history that no claim has settled.
func (t *Tier) forked(c *Chain) bool { return c.Forked && t.o.Image().Tier().Claimed == 0 }

// reviewFork forgets the recorded second history once it is gone. It returns the fault of one that no leader reports.
func (t *Tier) reviewFork(ctx context.Context, im *meta.Image) error {
	led := im.Tier().Fork().In(im)
	s := cmp.Or(led, im.Tier().Fork())
	f := newFolder(t.store, im.ClusterID(), s)
	objects, err := f.list(ctx)
	switch {
	case err != nil:
		return err
	case !NewChain(s, objects).Forked:
		return t.o.Ask(ctx, meta.NoteFork{Gone: true})
	case led != nil:
		return nil
	}
	return forkFault(im, "a topic that was deleted or is no longer tiered", "below "+t.store.name(f.prefix))
}

func forkFault(im *meta.Image, of, objects string) error {
	return fmt.Errorf("the tier has a second history of %s, as after a restored backup, so nothing is deleted there: once no other cluster uses this tier, %s, or move away the objects %s",
		of, claimAdvice(im), objects)
}

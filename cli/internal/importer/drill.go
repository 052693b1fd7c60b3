package importer

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
)

// A drill is a restored backup of the target, and so has its cluster ID. Its members have never connected to it, and
// the target's settings are newer than its own. So only topics and their groups' offsets return from it.

// releasePause is two default heartbeats of the consumer protocol: one to hear of a deletion, and one to confirm it.
const releasePause = 10 * time.Second

// epochMetadata matches what a pipeline commits with its offsets.
var epochMetadata = regexp.MustCompile(`^v1 \d+( |$)`)

// FromDrill reports whether the source is a copy of the target. It is false before Plan.
func (im *Importer) FromDrill() bool {
	source, target := im.source.layout.Load(), im.target.layout.Load()
	return source != nil && target != nil && source.clusterID == target.clusterID
}

// staysBehind reports whether a drill's group is that of a pipeline which does not return with the topics. The
// pipeline's own records have the positions that match its present state.
func (im *Importer) staysBehind(g *group, moves map[string]bool) bool {
	splits := g.name + topicname.SplitsSuffix
	committedEpoch := slices.ContainsFunc(slices.Collect(maps.Values(g.offsets)), func(o offset) bool { return epochMetadata.MatchString(o.metadata) })
	return im.FromDrill() && !moves[splits] && (committedEpoch || im.target.layout.Load().topics[splits] != nil)
}

// awaitRelease gives running consumers time to give up the partitions of a topic that was just deleted. They keep
// their positions by name, and would ignore the restored offsets. No request shows when they are done: librdkafka
// gives up its last topic without telling the coordinator.
func (im *Importer) awaitRelease(ctx context.Context, groups []*group) error {
	if !im.FromDrill() {
		return nil
	}
	_, listed, err := im.target.listGroups(ctx)
	runs := func(g *group) bool {
		found, exists := listed[g.name]
		return exists && !g.share && !strings.EqualFold(found.State, "Empty")
	}
	if err != nil || !slices.ContainsFunc(groups, runs) {
		return err
	}
	im.notify("waiting %v, so that running consumers notice the deletion; stop those on librdkafka 2.0 or an untested client, which can keep their old positions", releasePause)
	return wait.For(ctx, releasePause)
}

// reserveNames asks to create the drill's topics whose names are taken. The target refuses, and then keeps clients from
// creating those names automatically for some minutes.
func (im *Importer) reserveNames(ctx context.Context) error {
	for _, t := range im.inState(Refused) {
		if !t.returns || t.to == nil {
			continue
		}
		if _, err := createRequest([]*topic{t}, true).RequestWith(ctx, im.target); err != nil {
			return err
		}
	}
	return nil
}

// notifyPresent explains why a topic that was asked for by name does not return.
func (im *Importer) notifyPresent() {
	for _, t := range im.inState(Done) {
		if t.returns && t.to.id == t.from.id && slices.Contains(im.opts.Topics, t.name) {
			im.notify("the target still has the drill's topic %s; for an earlier topic of that name, restore the drill with an --at before its deletion", t.name)
		}
	}
}

func nameTakenError(name string) error {
	return fmt.Errorf("topic %s was created again since the backup, perhaps automatically: stop its producers and pipelines, save its records (millrace consume %[1]s), "+
		"delete it (millrace topic delete %[1]s), and run this command again; for five minutes no client creates it automatically", name)
}

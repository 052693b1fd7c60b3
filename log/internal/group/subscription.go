package group

import (
	"encoding/binary"
	"hash/fnv"
	"regexp"
	"regexp/syntax"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/coord"
)

// maxRegexBytes limits a pattern, far above real use. Compiling takes about 100 times the
// pattern's size.
const maxRegexBytes = 4 << 10

// maxRegexWork limits the cost of resolving a pattern, measured as RE2's worst case:
// program size times the total length of all topic names. The limit blocks the shard for
// about half a second; ordinary patterns cost a hundredth of it.
const maxRegexWork = 100_000_000

// regexRefresh is the minimum time between resolutions of a group's patterns, as in Kafka,
// so that a burst of new topics causes one rebalance.
const regexRefresh = 10 * time.Second

// regex is a pattern that members of a group subscribe to, in RE2's syntax, and the
// topics that matched when it was last resolved.
type regex struct {
	topics     []string // sorted
	version    uint64   // metadata version
	resolvedMs int64    // Unix time

	compiled *regexp.Regexp // nil until needed
	size     int            // instructions in compiled
}

// compileRegex compiles a pattern to match whole names and returns its program size.
func compileRegex(pattern string) (re *regexp.Regexp, size int, err error) {
	if len(pattern) > maxRegexBytes {
		return nil, 0, errorf(kerr.InvalidRegularExpression, "SubscribedTopicRegex has %d bytes; the limit is %d", len(pattern), maxRegexBytes)
	}
	// Parse it alone first: the enclosing group could make an invalid pattern valid.
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err == nil {
		re, err = regexp.Compile(`^(?:` + pattern + `)$`)
	}
	if err != nil {
		return nil, 0, errorf(kerr.InvalidRegularExpression, "SubscribedTopicRegex `%s` is not a valid regular expression: %v", pattern, err)
	}
	prog, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, 0, errorf(kerr.InvalidRegularExpression, "SubscribedTopicRegex `%s` is not a valid regular expression: %v", pattern, err)
	}
	return re, len(prog.Inst), nil
}

// checkRegex rejects a pattern that is invalid or too expensive to resolve.
func checkRegex(pattern string, topics coord.Catalog) error {
	_, size, err := compileRegex(pattern)
	if err == nil && size*totalNameBytes(topics) > maxRegexWork {
		err = errorf(kerr.InvalidRegularExpression, "SubscribedTopicRegex `%s` is too large to match against all topic names; use a simpler one", pattern)
	}
	return err
}

// totalNameBytes returns the total length of all topic names.
func totalNameBytes(topics coord.Catalog) int {
	n := 0
	for name := range topics.Names() {
		n += len(name)
	}
	return n
}

// resolve finds the matching topics visible to the client and reports any change.
func (r *regex) resolve(pattern string, topics coord.Catalog, meta coord.Meta) (changed bool, err error) {
	if r.compiled == nil {
		if r.compiled, r.size, err = compileRegex(pattern); err != nil {
			return false, err
		}
	}
	if r.size*totalNameBytes(topics) > maxRegexWork {
		return false, nil // topics have grown since checkRegex; keep the old matches
	}
	var found []string
	for name := range topics.Names() {
		if r.compiled.MatchString(name) && (meta.Visible == nil || meta.Visible(name)) {
			found = append(found, name)
		}
	}
	slices.Sort(found)
	changed = !slices.Equal(found, r.topics)
	r.topics, r.version = found, topics.Version()
	return changed, nil
}

// updateRegexes resolves new patterns, and refreshes the others if the metadata changed.
// It reports whether the group's topics changed.
func (g *consumerGroup) updateRegexes(topics coord.Catalog, meta coord.Meta) (changed bool) {
	wanted := map[string]bool{}
	for _, m := range g.members {
		if m.regex != "" {
			wanted[m.regex] = true
		}
	}
	for _, pattern := range sortedKeys(g.regexes) {
		if !wanted[pattern] {
			delete(g.regexes, pattern)
			g.stage(regexKey, pattern, nil)
			changed = true
		}
	}
	refresh := !g.everMatched || g.env.now-g.matchedAt >= regexRefresh
	for _, pattern := range sortedKeys(wanted) {
		r := g.regexes[pattern]
		isNew := r == nil
		if !isNew && (!refresh || r.version == topics.Version()) {
			continue
		}
		if isNew {
			r = &regex{}
		}
		different, err := r.resolve(pattern, topics, meta)
		if err != nil {
			continue // invalid pattern in another implementation's log: matches nothing
		}
		if isNew || different {
			r.resolvedMs = g.env.wall()
			g.regexes[pattern] = r
			g.stage(regexKey, pattern, regexValue(r))
			changed = true
		}
	}
	if refresh && len(wanted) > 0 {
		g.matchedAt, g.everMatched = g.env.now, true
	}
	g.recheck = g.recheck || changed
	return changed
}

// subscribedIDs returns the sorted IDs of the member's subscribed topics that exist.
func (cg *consumerState) subscribedIDs(m *consumerMember, topics coord.Topics) [][16]byte {
	var ids [][16]byte
	add := func(names []string) {
		for _, name := range names {
			if id, n, ok := topics.Topic(name); ok && n > 0 {
				ids = append(ids, id)
			}
		}
	}
	add(m.topics)
	if r := cg.regexes[m.regex]; m.regex != "" && r != nil {
		add(r.topics)
	}
	slices.SortFunc(ids, compareIDs)
	return slices.Compact(ids)
}

// metadataHash returns a hash that changes when a subscribed topic is created, deleted,
// recreated or expanded, or 0 if none exists. It need not match Kafka's hash.
func (cg *consumerState) metadataHash(topics coord.Topics) int64 {
	return topicsHash(cg.topics(), topics)
}

// topicsHash hashes the IDs and partition counts of those named topics that exist.
func topicsHash(names []string, topics coord.Topics) int64 {
	h := fnv.New64a()
	found := false
	for _, name := range names {
		id, n, ok := topics.Topic(name)
		if !ok {
			continue
		}
		found = true
		_, _ = h.Write(id[:])
		_, _ = h.Write(binary.BigEndian.AppendUint32(nil, uint32(n)))
	}
	if !found {
		return 0
	}
	return int64(h.Sum64())
}

// maybeBumpEpoch bumps the group epoch if forced or if the metadata hash changed.
func (g *consumerGroup) maybeBumpEpoch(force bool, topics coord.Catalog) {
	if !force && !g.recheck && g.seen == topics.Version() {
		return
	}
	g.seen, g.recheck = topics.Version(), false
	hash := g.metadataHash(topics)
	if force || hash != g.hash {
		g.hash = hash
		g.bumpEpoch()
	}
}

// bumpEpoch starts a new group epoch, which invalidates the target assignment.
func (g *consumerGroup) bumpEpoch() {
	g.epoch++
	g.stage(groupEpochKey, "", epochValue(g.epoch, g.hash))
	if g.legacy {
		g.legacy = false
		g.stage(partitionMetadataKey, "", nil)
	}
}

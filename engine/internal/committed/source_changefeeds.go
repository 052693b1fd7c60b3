package committed

import "github.com/millrace/millrace/dsl"

// SeparateSources returns the sources of changefeeds whose committed positions were written while the source was read by
// itself. together is set if any source of a changefeed has a position that was written by the shared changefeed.
func (ps *Positions) SeparateSources() (separate []*dsl.Node, together bool) {
	for _, f := range ps.plan.Sources {
		feed := f.Head.Source.Changefeed
		if feed == nil || feed.Separate == nil {
			continue
		}
		for _, position := range ps.Of(f.Head.Name) {
			switch {
			case position == nil:
			case feed.Separate(position):
				separate = append(separate, f.Head)
			default:
				together = true
			}
		}
	}
	return separate, together
}

package upgrade

import "fmt"

// checkChangefeeds refuses the run if a source that an earlier release read by itself is now part of a changefeed,
// which cannot continue from that source's position.
func (p *planner) checkChangefeeds() error {
	switch separate, together := p.last.Positions.SeparateSources(); {
	case len(separate) == 0:
		return nil
	case together:
		return fmt.Errorf("source %s has the position of an earlier release, which read each source by itself, but the others now form a changefeed; "+
			"give it another name, and it is read from its start", separate[0].Name)
	default:
		return fmt.Errorf("source %s must be read by itself, as an earlier release began to, which the log did not show when this worker started; start it again", separate[0].Name)
	}
}

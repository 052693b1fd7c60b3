package coordtest

import "time"

// Clock is a coord.Clock with a fixed verdict.
type Clock struct{ Wrong bool }

// Trusted implements coord.Clock.
func (c Clock) Trusted(time.Time) bool { return !c.Wrong }

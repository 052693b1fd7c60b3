package operator

import (
	"cmp"
	"errors"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/statestore"
)

// CheckLayout returns a *statestore.LayoutError unless an operator can read the state in v. Otherwise it records the
// operator's layout there, as part of the open epoch.
func CheckLayout(p *operators.Plan, v *statestore.View) error {
	reads := func(encoded string) bool {
		stored, err := statelayout.Decode(encoded)
		return err == nil && p.ReadsLayout != nil && p.ReadsLayout(stored) == nil
	}
	err := v.UpgradeLayout(cmp.Or(p.OldestState, p.StateVersion), p.StateVersion, p.StateLayout.Encode(), reads)
	if changed, ok := errors.AsType[*statestore.LayoutError](err); ok {
		changed.Layout = p.StateLayout.String()
		if stored, err := statelayout.Decode(changed.StoredLayout); err == nil {
			changed.StoredLayout = stored.String()
		}
	}
	return err
}

package statestore

import (
	"fmt"
	"strings"
	"testing"
)

// After a key had been upserted with a wrong hash, Abort searched the index for ever, and the run could not be stopped.
func TestIndexRemovePanicsForMissingRow(t *testing.T) {
	var x index
	x.reserve(1)
	x.add(3, 0)
	defer func() {
		if cause := fmt.Sprint(recover()); !strings.Contains(cause, "not in its table's index") {
			t.Errorf("the panic is %s", cause)
		}
	}()
	x.remove(9, 0)
}

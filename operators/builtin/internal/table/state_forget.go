package table

import (
	"errors"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

var errEnough = errors.New("enough keys for one epoch")

// ForgetGroups implements operator.Forgetter for families of state tables whose keys begin with the operator's key. It
// works through the families in order: a family loses no key until all earlier families have lost all their final keys.
func ForgetGroups(pass *operator.ForgetPass, families ...*statestore.Tables) error {
	var found statekey.Builder
	var key []byte
	for _, family := range families {
		t := family.Lookup(0)
		if t == nil || pass.Room <= 0 {
			continue
		}
		found.Reset()
		err := EachPage(t, AllKeys, func(page *statestore.Table, slots []statestore.Slot) error {
			for _, s := range slots {
				key = page.Key(key[:0], s)
				if !pass.Final(key) {
					pass.Kept++
					continue
				}
				found.Add(page.Partition(s), key, nil)
				pass.Room--
				if pass.Room == 0 {
					return errEnough
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			return err
		}
		if err := removeWhileRoom(pass, t, &found); err != nil {
			return err
		}
	}
	return nil
}

// removedAtOnce is the number of keys that are removed between two checks of whether the epoch is full.
const removedAtOnce = 256

// removeWhileRoom removes the found keys from t. It stops when the epoch is full, since removing a key reads its row
// into memory.
func removeWhileRoom(pass *operator.ForgetPass, t *statestore.Table, found *statekey.Builder) error {
	keys, rows, slots := found.Args()
	for len(rows) > 0 {
		n := min(len(rows), removedAtOnce)
		if err := t.Fetch(keys, rows[:n], slots[:n]); err != nil {
			return err
		}
		if err := removeAll(t, slots[:n]); err != nil {
			return err
		}
		rows = rows[n:]
		if len(rows) > 0 && pass.EpochFull() {
			pass.Room = 0
			break
		}
	}
	return nil
}

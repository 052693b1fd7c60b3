package statestore

// excerptBytes is the budget of an excerpt. Like any budget it can be overdrawn, here to 128 MiB.
const excerptBytes = 32 << 20

// Excerpt is a private copy of some state of one partition. A new instance of the operator can run on
// it, to find out what the real one would emit. It is only in memory, has a budget of its own, and
// needs no closing.
type Excerpt struct {
	// View has no epochs, like a Scratch view.
	View *View

	from   *View
	cursor Cursor
	key    []byte
	value  []byte
}

// Excerpt returns an empty excerpt of one of the view's partitions.
func (v *View) Excerpt(partition int32) *Excerpt {
	t := newTask(v.task.store, NewBudget(excerptBytes), []int32{partition})
	t.derived, t.mark = true, 0
	return &Excerpt{View: t.View(v.operator), from: v}
}

// CopyKey copies the row of a key, if t has one, to the same space and namespace. t may be nil.
func (e *Excerpt) CopyKey(t *Table, key []byte) error { return e.copy(t, key, After(key)) }

// CopyPrefixed is like CopyKey for all keys that begin with prefix.
func (e *Excerpt) CopyPrefixed(t *Table, prefix []byte) error {
	return e.copy(t, prefix, AfterPrefix(prefix))
}

// CopyValues is like CopyKey for all keys in a namespace of Get and Put.
func (e *Excerpt) CopyValues(ns int64) error {
	ts, err := e.from.kv()
	if err != nil {
		return err
	}
	return e.copy(ts.Lookup(ns), nil, nil)
}

func (e *Excerpt) copy(t *Table, from, to []byte) error {
	if t == nil {
		return nil
	}
	c, partition := &e.cursor, e.View.task.partitions[0]
	for c.Open(t, Span{Partition: partition, From: from, To: to}); c.Next(); {
		family, err := e.View.tables(t.family.space, t.family.layout, cached)
		if err != nil {
			return err
		}
		into := family.At(t.ns)
		for _, s := range c.Slots {
			e.key, e.value = c.Page.Key(e.key[:0], s), c.Page.appendValue(e.value[:0], c.Page.rows[s-rowHeader:][:c.Page.width])
			if _, copied := into.lookup(partition, e.key); copied {
				continue
			}
			if err := into.addRow(partition, e.key, e.value, 0); err != nil {
				return err
			}
		}
		if err := into.account(); err != nil {
			return err
		}
	}
	return c.Err()
}

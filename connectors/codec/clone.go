package codec

import "slices"

// These methods let package readahead decode one file on several processors.

// Clone returns a decoder with d's options and header that shares nothing that Decode writes.
func (d *csvDecoder) Clone() Decoder {
	clone := *d
	clone.columns, clone.scratch = *d.Empty(), nil
	clone.values = textValues{decimal: d.values.decimal, nulls: d.values.nulls, times: d.values.times}
	return &clone
}

// Covers reports whether the rows of a clone would leave d's warning and hints unchanged.
func (d *csvDecoder) Covers(clone Decoder) bool {
	c := clone.(*csvDecoder)
	for i, col := range c.Cols {
		if theirs, ours := c.values.lists[col], d.values.lists[d.Cols[i]]; theirs != nil && (ours == nil || !ours.elems.hasSeen(theirs.elems)) {
			return false
		}
	}
	return d.Warning() == c.Warning()
}

// Clone returns a decoder with d's options that shares nothing that Decode writes.
func (d *jsonDecoder) Clone() Decoder {
	clone := d.over(*d.Empty())
	clone.unsampled = slices.Clone(d.unsampled)
	clone.setWatch(d.watch)
	return clone
}

// Covers reports whether the rows of a clone would leave d's warning and hints unchanged.
func (d *jsonDecoder) Covers(clone Decoder) bool {
	c := clone.(*jsonDecoder)
	return d.times.numbers.Warning == c.times.numbers.Warning && len(d.unsampled) == len(c.unsampled) && d.hasSeen(c)
}

// hasSeen reports whether d has seen every field, object and key that c has. A nil decoder has seen nothing.
func (d *jsonDecoder) hasSeen(c *jsonDecoder) bool {
	if d == nil || c == nil {
		return c == nil
	}
	for i := range d.fields {
		if ours, theirs := &d.fields[i], &c.fields[i]; ours.seen == 0 && theirs.seen > 0 || !ours.elems.hasSeen(theirs.elems) {
			return false
		}
	}
	for i := range d.objects {
		ours, theirs := &d.objects[i], &c.objects[i]
		isNew := func(key string) bool { return !slices.Contains(ours.keys, key) }
		if ours.seen == 0 && theirs.seen > 0 || len(ours.keys) < maxKeys && slices.ContainsFunc(theirs.keys, isNew) {
			return false
		}
	}
	return true
}

package codec

import (
	"github.com/millrace/millrace/internal/contract/presence"
	"github.com/millrace/millrace/operators/columnar"
)

// jsonPresence is what an object needs to fill its presence.Member.
type jsonPresence struct {
	field   int
	members []columnar.Entry
}

// trackPresence makes an object fill its presence.Member, if that is wanted, instead of reading it.
func (d *jsonDecoder) trackPresence(object int, members []columnar.Entry) {
	o := &d.objects[object]
	if i, ok := o.byName[presence.Member]; ok && object > 0 && i > skipped && d.fields[i].typ.Kind == columnar.String {
		o.presence = &jsonPresence{i, members}
		o.byName[presence.Member] = skipped
		d.fields[i].extra = true
	}
}

// objectWithPresence is object for one that has a presence.Member.
func (d *jsonDecoder) objectWithPresence(o *jsonObject, v []byte, p int) (end int, err error) {
	if end, err = d.object(o, v, p); err != nil {
		return 0, err
	}
	d.scratch = append(d.scratch[:0], presence.None...)
	for _, m := range o.presence.members {
		if i := o.byName[m.Name]; i > skipped && d.fields[i].seen != d.row || i < skipped && d.objects[^i].seen != d.row {
			d.scratch = presence.Append(d.scratch, m.Name)
		}
	}
	f := &d.fields[o.presence.field]
	f.col.AppendBytes(d.scratch)
	f.seen, d.found = d.row, d.found+1
	return end, nil
}

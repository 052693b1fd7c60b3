package binlog

import (
	"bytes"
	"cmp"
	"hash/crc32"
	"slices"
)

const errNoGTID = unreadableError("a transaction without a GTID")

// Decoder turns a server's events into Events. One of the former can yield none of the latter, or many.
type Decoder struct {
	dialect   Dialect
	checksums bool // the current file has them
	place     Place
	tables    tableCache

	// What Next has yet to return, in this order:
	ending  bool // a Commit
	payload payload
	fed     []byte

	event    Event
	open     bool // within a transaction
	single   bool // which ends with its first statement
	inflater inflater
}

// NewDecoder returns a decoder for the events of a file or a dump, from their beginning.
func NewDecoder(dialect Dialect) *Decoder { return &Decoder{dialect: dialect} }

// Feed passes a whole event of the server. It must not change until Next has returned neither an Event nor an error.
func (d *Decoder) Feed(event []byte) { d.fed = event }

// Next returns an event, which is valid until the next call, or nil if it needs Feed. Its errors are ErrUnreadable,
// and it continues after them.
func (d *Decoder) Next() (_ *Event, err error) {
	for d.event.Kind = 0; d.event.Kind == 0 && err == nil; {
		switch {
		case d.ending:
			d.event.Kind = Commit
			d.ending = false
			d.open = false
		case d.payload.events != nil:
			err = d.decodePayload()
		case d.fed != nil:
			err = d.decodeFed()
		default:
			return nil, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return &d.event, nil
}

// decodeFed handles what cannot be within a compressed transaction.
func (d *Decoder) decodeFed() (err error) {
	raw, c := d.fed, &cursor{rest: d.fed}
	h := readHeader(c)
	begins := h.typ == gtidEvent || h.typ == taggedGTIDEvent || h.typ == mariaDBGTIDEvent
	if d.open && (begins || h.typ == anonymousEvent || h.typ == formatEvent) { // a crash has cut the transaction off
		d.event.Kind, d.ending = Rollback, true
		return nil
	}
	d.fed = nil
	if h.end != 0 {
		d.place.Offset = int64(h.end)
	}
	switch {
	case isHeartbeat(raw):
	case c.bad || h.size != len(raw):
		c.fail()
	case !d.verify(h, raw, c):
		return unreadable("a wrong checksum before offset %d of %s", h.end, d.place.File)
	case h.typ == formatEvent:
	case h.typ == rotateEvent:
		d.place.Offset = int64(c.uint(8))
		d.place.File = string(c.rest)
	case h.typ == payloadEvent:
		err = d.payload.open(c)
	case begins:
		d.begin(h, c)
	default:
		err = d.decode(h, c)
	}
	return cmp.Or(d.malformed(h, c), err)
}

func (d *Decoder) decodePayload() error {
	h, body, err := d.payload.next()
	if err != nil || d.payload.events == nil {
		return err
	}
	c := &cursor{rest: body}
	err = d.decode(h, c)
	return cmp.Or(d.malformed(h, c), err)
}

func (d *Decoder) malformed(h header, c *cursor) error {
	if !c.bad {
		return nil
	}
	return unreadable("a malformed event of type %d before offset %d of %s", h.typ, d.place.Offset, d.place.File)
}

// verify checks an event's checksum, if it has one, and cuts it off the body.
func (d *Decoder) verify(h header, raw []byte, body *cursor) bool {
	end := len(raw) - checksumSize
	if h.typ == formatEvent {
		d.checksums = raw[end-1] != 0
	}
	if !d.checksums {
		return true
	}
	body.rest = body.take(end - headerSize)
	return crc32.ChecksumIEEE(raw[:end]) == uint32(littleEndian(raw[end:]))
}

func (d *Decoder) begin(h header, c *cursor) {
	const standalone, hasOriginal = 1, 1 << 55
	g, time := GTID{series: series{domain: noDomain}}, uint64(0)
	d.single = true
	switch h.typ {
	case mariaDBGTIDEvent:
		g.number = c.uint(8)
		g.domain = int64(c.uint(4))
		g.server = uint32(h.server)
		d.single = c.int(1)&standalone != 0
	case gtidEvent:
		c.take(1) // flags
		copy(g.uuid[:], c.take(16))
		g.number = c.uint(8)
		c.take(17) // logical clocks
		if time = c.uint(7); time&hasOriginal != 0 {
			time = cmp.Or(c.uint(7), time-hasOriginal)
		}
	case taggedGTIDEvent:
		time = d.readTagged(c, &g)
	}
	d.event = Event{Kind: Begin, GTID: g, Time: cmp.Or(int64(time), int64(h.seconds)*1e6)}
	d.open = !c.bad
	d.tables.release()
}

// readTagged reads a version, a size, the last field that must be understood, and then numbered fields.
func (d *Decoder) readTagged(c *cursor, g *GTID) (time uint64) {
	const uuid, number, tag, committed, originallyCommitted, lastKnown = 1, 2, 3, 6, 7, 11
	c.varint() // the version
	c.varint() // the size
	if needed := c.varint(); needed > lastKnown+1 {
		c.fail()
	}
	for field := c.varint(); field <= originallyCommitted && !c.bad; field = c.varint() {
		switch field {
		case uuid:
			for i := range g.uuid {
				g.uuid[i] = byte(c.varint())
			}
		case number:
			g.number = c.varint() >> 1 // the sign
		case tag:
			if text := c.take(int(c.varint())); string(text) == d.event.GTID.tag {
				g.tag = d.event.GTID.tag
			} else if g.tag = string(text); !validTag.MatchString(g.tag) {
				c.fail()
			}
		case committed, originallyCommitted:
			time = cmp.Or(c.varint(), time)
		default:
			c.varint()
		}
	}
	return time
}

// decode handles what a transaction consists of.
func (d *Decoder) decode(h header, c *cursor) (err error) {
	switch h.typ {
	case tableMapEvent:
		return d.tables.define(c, &d.dialect)
	case rowsEventV1, rowsEventV1 + 1, rowsEventV1 + 2:
		err = d.change(c, Rows{Op: Op(h.typ - rowsEventV1)}, false)
	case deflatedRowsEventV1, deflatedRowsEventV1 + 1, deflatedRowsEventV1 + 2:
		err = d.change(c, Rows{Op: Op(h.typ - deflatedRowsEventV1), deflated: true}, false)
	case rowsEvent, rowsEvent + 1, rowsEvent + 2:
		err = d.change(c, Rows{Op: Op(h.typ - rowsEvent)}, true)
	case partialUpdateEvent:
		err = d.change(c, Rows{Op: Update, partial: true}, true)
	case queryEvent, loadQueryEvent, deflatedQueryEvent:
		d.query(d.readStatement(h, c))
	case xidEvent:
		d.ending = true
	case prepareEvent:
		d.ending = true
		if c.int(1) == 0 { // not in one phase
			d.event.Kind = Prepare
		}
	case anonymousEvent:
		return errNoGTID
	case incidentEvent:
		d.ending = d.open && d.single
		return unreadableError("an incident: the server has made changes that it could not log")
	default:
		if h.flags&ignorable != 0 || slices.Contains(inertEvents, h.typ) {
			return nil
		}
		return unreadable("an event of the unknown type %d", h.typ)
	}
	if !d.open {
		d.ending = false
		return errNoGTID
	}
	return err
}

func (d *Decoder) change(c *cursor, rows Rows, hasExtras bool) error {
	const endsStatement, noForeignKeyChecks = 1, 2
	id, flags := c.uint(6), c.int(2)
	rows.Unchecked = flags&noForeignKeyChecks != 0
	if hasExtras {
		c.take(c.int(2) - 2)
	}
	rows.width = c.packed()
	if rows.Op != Insert {
		rows.inBefore = c.bitmap(rows.width)
	}
	if rows.Op != Delete {
		rows.inAfter = c.bitmap(rows.width)
	}
	rows.Table, rows.data = d.tables.byID[id], c.rest
	if flags&endsStatement != 0 {
		d.tables.release()
	}
	switch {
	case !c.more(): // it only ends a statement
	case rows.Table == nil:
		return unreadableError("rows of a table that it has not described")
	default:
		d.event.Kind, d.event.Rows = Change, rows
	}
	return nil
}

func (d *Decoder) readStatement(h header, c *cursor) (s Statement) {
	c.take(8) // thread and duration
	databaseSize := c.int(1)
	_ = c.take(2)
	statusSize := c.int(2)
	if h.typ == loadQueryEvent {
		c.take(13)
	}
	s.status = c.take(statusSize)
	s.database = c.take(databaseSize)
	s.dialect = &d.dialect
	c.take(1)
	s.text = c.rest
	if h.typ == deflatedQueryEvent {
		if s.text = d.inflater.inflate(c.rest); s.text == nil {
			c.fail()
		}
	}
	return s
}

// query tells clients' statements from those that control a transaction, which the server spells itself.
func (d *Decoder) query(s Statement) {
	begins := func(prefix string) bool { return bytes.HasPrefix(s.text, []byte(prefix)) }
	switch {
	case string(s.text) == "BEGIN", begins("XA START "), begins("XA END "):
		d.single = false
	case string(s.text) == "COMMIT", begins("XA COMMIT "), begins("XA ROLLBACK "):
		d.ending = true
	case string(s.text) == "ROLLBACK":
		d.event.Kind, d.ending = Rollback, true
	case begins("SAVEPOINT "):
		d.event.Kind, d.event.Name = Savepoint, savepointName(s.text[len("SAVEPOINT "):])
	case begins("ROLLBACK TO "):
		d.event.Kind, d.event.Name = RollbackToSavepoint, savepointName(s.text[len("ROLLBACK TO "):])
	default:
		d.event.Kind = Query
		d.event.Statement = s
		d.ending = d.single
	}
}

// savepointName removes the quotes, which depend on the client's settings.
func savepointName(text []byte) string {
	if len(text) > 1 && (text[0] == '`' || text[0] == '"') {
		text = text[1 : len(text)-1]
	}
	return string(bytes.ToLower(text))
}

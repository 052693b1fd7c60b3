package meta

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
	"github.com/millrace/millrace/log/internal/quota"
)

// ClientQuota sets or removes one quota of an entity (KIP-546).
type ClientQuota struct {
	Entity quota.Entity
	Key    quota.Key
	Value  float64 // 0 for a removal
	Remove bool
	Tags   []field.Tag
}

// TypeClientQuota identifies ClientQuota in the log.
const TypeClientQuota RecordType = 9

func init() { registerRecord(func() Record { return new(ClientQuota) }) }

// Type implements Record.
func (*ClientQuota) Type() RecordType { return TypeClientQuota }

func (r *ClientQuota) encode(e *field.Encoder) {
	field.EncodeList(e, r.Entity.Types(), func(kind string) {
		name, isNamed := r.Entity.Part(kind).Get()
		e.Text(kind)
		e.Bool(!isNamed)
		e.Text(name)
	})
	e.Text(string(r.Key))
	e.B = binary.BigEndian.AppendUint64(e.B, math.Float64bits(r.Value))
	e.Bool(r.Remove)
	e.Tags(r.Tags)
}

func (r *ClientQuota) decode(d *field.Decoder) {
	field.DecodeList(d, 3, func() struct{} {
		kind := d.Text()
		standard := d.Bool()
		name := d.Text()
		part := r.Entity.Part(kind)
		switch {
		case part == nil || part.IsSet() || standard && name != "":
			d.Fail("invalid entity component")
		case standard:
			*part = quota.Default
		default:
			*part = quota.Named(name)
		}
		return struct{}{}
	})
	r.Key = quota.Key(d.Text())
	if len(d.B) < 8 {
		d.Fail("no number")
		return
	}
	r.Value = math.Float64frombits(binary.BigEndian.Uint64(d.B))
	d.B = d.B[8:]
	if math.IsNaN(r.Value) || math.IsInf(r.Value, 0) {
		d.Fail("not a finite number")
	}
	r.Remove, r.Tags = d.Bool(), d.Tags()
}

// Quotas returns all client quotas, or nil if none is set.
func (im *Image) Quotas() *quota.Table { return im.quotas }

// maxQuotaEntities bounds the entities that have quotas.
const maxQuotaEntities = 10_000

func (r *ClientQuota) apply(b *batch) error {
	if err := r.Entity.Check(); err != nil {
		return fmt.Errorf("%w: quota: %w", ErrInvalidRecord, err)
	}
	b.quotas = append(b.quotas, quota.Change{Entity: r.Entity, Key: r.Key, Value: r.Value, Remove: r.Remove})
	return nil
}

// quotaRecords returns the snapshot records for the image's quotas.
func (im *Image) quotaRecords() []Record {
	var rs []Record
	for e := range im.quotas.All() {
		for key, value := range im.quotas.Values(e) {
			rs = append(rs, &ClientQuota{Entity: e, Key: key, Value: value})
		}
	}
	return rs
}

// AlterClientQuotas changes the quotas of each entity independently. The response is an
// []error in request order, each nil or an *Error.
type AlterClientQuotas struct {
	Entities []QuotaChanges
	// ValidateOnly checks the request without applying it.
	ValidateOnly bool
}

// QuotaChanges is an atomic change to one entity's quotas.
type QuotaChanges struct {
	Entity  quota.Entity
	Changes []QuotaChange
}

// QuotaChange sets or removes one quota. A key must not be changed twice. Removing an
// unset or unknown key is not an error.
type QuotaChange struct {
	Key    quota.Key
	Value  float64
	Remove bool
}

func (req AlterClientQuotas) decide(c *Controller) (any, []Record, error) {
	results := make([]error, len(req.Entities))
	seen := map[quota.Entity]bool{}
	entities := c.image.quotas.Len()
	var all []Record
	for i, change := range req.Entities {
		records, err := c.changedQuotas(change)
		switch {
		case seen[change.Entity]:
			err = Errorf(kerr.InvalidRequest, "%v is changed twice", change.Entity)
		case err == nil && entities+len(seen) >= maxQuotaEntities && len(records) > 0 && !c.hasQuotas(change.Entity):
			err = Errorf(kerr.InvalidRequest, "%d entities have quotas: remove some, or use defaults", maxQuotaEntities)
		}
		seen[change.Entity] = true
		if err != nil {
			results[i] = err
			continue
		}
		all = append(all, records...)
	}
	if req.ValidateOnly {
		all = nil
	}
	return results, all, nil
}

func (c *Controller) hasQuotas(e quota.Entity) bool {
	for range c.image.quotas.Values(e) {
		return true
	}
	return false
}

// changedQuotas returns the records for one entity's changes, omitting no-ops.
func (c *Controller) changedQuotas(change QuotaChanges) ([]Record, error) {
	if err := change.Entity.Check(); err != nil {
		return nil, Errorf(kerr.InvalidRequest, "%v", err)
	}
	seen := map[quota.Key]bool{}
	for _, ch := range change.Changes {
		if seen[ch.Key] {
			return nil, Errorf(kerr.InvalidRequest, "%s of %v is changed twice", ch.Key, change.Entity)
		}
		seen[ch.Key] = true
		if ch.Remove {
			continue
		}
		if err := change.Entity.CheckValue(ch.Key, ch.Value); err != nil {
			return nil, Errorf(kerr.InvalidRequest, "%v", err)
		}
	}
	var records []Record
	for _, ch := range change.Changes {
		old, set := c.image.quotas.Get(change.Entity, ch.Key)
		if ch.Remove && !set || !ch.Remove && set && old == ch.Value {
			continue
		}
		r := &ClientQuota{Entity: change.Entity, Key: ch.Key, Value: ch.Value, Remove: ch.Remove}
		if r.Remove {
			r.Value = 0
		}
		records = append(records, r)
	}
	return records, nil
}

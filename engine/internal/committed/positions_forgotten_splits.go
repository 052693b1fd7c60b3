package committed

import (
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Forgotten lists splits of a source that are gone for good, such as deleted files. No task reads them.
type Forgotten struct {
	Source  *dsl.Node
	Splits  []string
	Summary []byte // the new position of plan.ForgottenSplits
}

// ForgetSplits makes the next epoch delete the records of splits. It replaces what an earlier call has asked for.
func (ps *Positions) ForgetSplits(all []Forgotten) { ps.forgotten = all }

// forgetSplits writes the tombstones and summaries that ForgetSplits has asked for.
func (o *Outcome) forgetSplits() error {
	c := o.last
	for _, f := range c.Positions.forgotten {
		highest := c.Positions.splits[SplitKey{f.Source.Name, plan.ForgottenSplits}].WatermarkOrMin()
		for _, split := range f.Splits {
			key := SplitKey{f.Source.Name, split}
			highest = max(highest, c.Positions.splits[key].WatermarkOrMin())
			o.positions.moved[key] = SplitState{}
			record := splitRecordKey(SplitKey{c.Names.Of(f.Source), split})
			if err := o.w.Append(c.plan.SplitsTopic(), 0, time.Now().UnixMilli(), []byte(record), nil); err != nil {
				return err
			}
		}
		if err := o.AddSplit(f.Source, plan.ForgottenSplits, SplitState{Known: true, Position: f.Summary, Watermark: highest}); err != nil {
			return err
		}
	}
	return nil
}

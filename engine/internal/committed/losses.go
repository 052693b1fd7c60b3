package committed

import "github.com/millrace/millrace/internal/outputs"

// SinkLosses returns the losses that each sink inherits. Shard 0 calls it after every commit, and keeps the result.
func (c *Epoch) SinkLosses() outputs.Losses { return nil }

package txn

// Loading returns how many partitions are being replayed and how many this node leads.
func (c *Coordinator) Loading() (loading, led int) { return c.host.Loading() }

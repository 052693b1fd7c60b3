package cli

import "github.com/spf13/cobra"

// limitFlags holds a node's connection limits. Rate quotas are set at run time instead.
type limitFlags struct {
	connections, perAddress int
	unauthenticated         int
	overrides               map[string]int
}

func (f *limitFlags) flags(c *cobra.Command) {
	c.Flags().IntVar(&f.connections, "max-connections", 0, "maximum number of client connections (default 4096)")
	c.Flags().IntVar(&f.perAddress, "max-connections-per-address", 0, "maximum connections from one address (default a quarter of the total; local clients may use all)")
	c.Flags().IntVar(&f.unauthenticated, "max-connections-unauthenticated", 0, "maximum connections that have not yet authenticated (default an eighth of the total, from 64 to 1024)")
	c.Flags().StringToIntVar(&f.overrides, "max-connections-of", nil, "ADDRESS=N overrides the limit for one address, or lifts it with 0; repeatable")
}

package console

import "github.com/millrace/millrace/internal/console/internal/queries"

// QueryLimits lets a test lower the limits while no query runs.
func (c *Console) QueryLimits() *queries.Limits { return &c.queries.Runner.Limits }

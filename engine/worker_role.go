package engine

// Role is the part that a worker has in its pipeline.
type Role struct {
	// Shards lists the shards that the worker runs, ascending. It is empty if the worker stands by, or has not joined yet.
	Shards []int
	// Of is how many shards the pipeline has; 1 unless it is distributed.
	Of int
	// Why says why the worker stands by, and what would change that. It is "" if the worker runs a shard,
	// or is a standby of a pipeline that asks for one worker.
	Why string
}

// Role returns the worker's role as the group has last assigned it. It may be called concurrently with Run.
func (p *Pipeline) Role() Role {
	w := p.membership.Load()
	if w == nil {
		return Role{Of: 1}
	}
	view, role := w.group.currentView(), Role{Of: w.group.Layout().Count()}
	for _, index := range view.Assigned {
		if index < role.Of {
			role.Shards = append(role.Shards, index)
		}
	}
	for _, member := range view.Workers {
		usual := p.options.Graph.Options.Workers <= 1 && role.Of == 1 && member.Version == view.Version
		if member.Name == p.options.Worker && role.Shards == nil && !usual {
			role.Why = member.Why
		}
	}
	return role
}

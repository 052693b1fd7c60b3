package pipeview

import (
	"fmt"

	"github.com/millrace/millrace/engine"
)

// Migration is the JSON of an engine.Migration.
type Migration struct {
	Operator   string   `json:"operator"`
	State      string   `json:"state"` // running, failed or done
	Partitions Progress `json:"state_partitions"`
	Visited    int64    `json:"visited_keys"`
	Failed     int64    `json:"failed_keys"`
	Text       string   `json:"text"`
}

// MigrationsOf returns the JSON of the operators' migrations.
func MigrationsOf(nodes []engine.NodeStats) (all []Migration) {
	for _, n := range nodes {
		from := n.Migration
		m := Migration{Operator: n.Name, Partitions: Progress{from.Done, from.Partitions}, Visited: from.Visited, Failed: from.Failed}
		switch {
		case from.Partitions == 0:
			continue
		case from.Failed > 0:
			m.State = "failed"
			m.Text = fmt.Sprintf("the migration fails for %d of its keys, whose rows are error rows until it is corrected; the workers' logs have the cause", from.Failed)
		case from.Done == from.Partitions:
			m.State = "done"
			m.Text = "the state is migrated"
		default:
			m.State = "running"
			m.Text = fmt.Sprintf("migrating the state; keys so far: %d, finished state partitions: %d of %d", from.Visited, from.Done, from.Partitions)
		}
		m.Text = "operator " + n.Name + ": " + m.Text
		all = append(all, m)
	}
	return all
}

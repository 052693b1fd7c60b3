package migrate

import (
	"context"

	"github.com/millrace/millrace/engine/internal/committed"
)

// addNames finds the stable names of the present file's nodes. Release ce40516 recorded no names, so its last epoch is
// assumed to have had all of these nodes.
func addNames(_ context.Context, p *Pipeline) (err error) {
	r := p.Record
	if p.names, err = committed.NameNodes(p.Plan.Graph, r.Names, r.Dropped); err == nil && r.Names == nil {
		r.Names = p.names
	}
	return err
}

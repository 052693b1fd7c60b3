package migrate

import (
	"context"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
)

// raiseSourceFormats removes a database's `changes: inserts` from the hashes of the sources' formats. Releases up to
// v0.3.0 supplied that setting, and hashed it only if the file stated it. Now the file must state it, and it is not hashed.
func raiseSourceFormats(_ context.Context, p *Pipeline) error {
	if p.Record.Fingerprints == nil {
		return nil
	}
	formats := p.Record.Fingerprints.Formats
	for _, source := range p.Plan.Graph.Nodes {
		if source.Kind != dsl.Source || source.Config.Values["changes"].Text != "inserts" {
			continue
		}
		stated := committed.FormatHash(source, "changes")
		for _, stage := range p.Plan.Stages {
			if id := p.StableName(stage.Head) + " " + p.StableName(source); formats[id] == stated {
				formats[id] = committed.FormatHash(source)
			}
		}
	}
	return nil
}

package migrate

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Releases up to a2684968 recorded no committed.History. All their commits count as one term, whose name is "".

// addTerms gives a record without a history the term "".
func addTerms(_ context.Context, p *Pipeline) error {
	if r := p.Record; len(r.Terms) == 0 {
		r.Terms = committed.History{"": r.Epoch}
	}
	return nil
}

// CommitOfCheckpoint returns the newest commit whose rows a checkpoint may hold. Checkpoints lie in the workers'
// directories, which no migration reaches. Those of the term "" name no commit, and may bear the next epoch's number.
func CommitOfCheckpoint(at statestore.Position) committed.Commit {
	if c, ok := committed.ParseCommit(at.Meta); ok {
		return c
	}
	return committed.Commit{Epoch: max(at.Epoch, 1) - 1}
}

// reopenSplits removes the watermark MaxTime, which release ce40516 committed for a split that it had read to its end.
// Every row that is appended to the split would be late.
func reopenSplits(_ context.Context, p *Pipeline) error {
	ended := fmt.Appendf(nil, `"watermark":%d`, columnar.MaxTime)
	for key, value := range p.Records {
		if strings.HasPrefix(key, "split/") && bytes.Contains(value, ended) {
			if err := p.setField(key, "watermark", nil); err != nil {
				return err
			}
		}
	}
	return nil
}

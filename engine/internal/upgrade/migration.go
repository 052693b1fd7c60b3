package upgrade

import (
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/shard"
)

// A migration converts a stored hash only if the hash matches the present file. Once it is committed, a return to the
// file that ran last would look like an edit, and no older program can run that file either. So a pipeline is migrated
// only after a preview has accepted the run.

// Migrate raises a pipeline to the present format, unless the run would be refused. The shard must be shard 0, must have
// just been fenced, and must take over again afterwards.
func Migrate(ctx context.Context, s *shard.Shard, policy *StatePolicy) error {
	if err := Check(ctx, s, policy); err != nil && !errors.Is(err, ErrNewlyBroken) {
		return err
	}
	return commitMigration(ctx, s, policy)
}

// commitMigration commits the migration, unless the present file cannot end the layout that a preview has loaded.
func commitMigration(ctx context.Context, s *shard.Shard, policy *StatePolicy) error {
	if of := s.Last.Layout; !s.Drains(of) && of.Broken == "" {
		if err := checkAbandonment(ctx, s, policy); err != nil {
			return err
		}
	}
	preview := s.Log.Preview()
	preview.RecordsOnly = true
	found, err := preview.RecoveryScan(ctx, ResumePolicyOf(policy))
	if err != nil {
		return err
	}
	return s.CommitMigration(ctx, found)
}

// checkMigration fails if the migration would change results, and the policy does not accept that.
func (p *planner) checkMigration() (err error) {
	for _, r := range p.Recorded.Migration.Refusals {
		if !p.policy.rebuilds(r.Operator) {
			err = errors.Join(err, errors.New(r.Text))
		}
	}
	return err
}

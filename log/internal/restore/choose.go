package restore

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/tier"
)

// searchTimeout bounds how long the search for another backup delays an error. There may be thousands.
const searchTimeout = 2 * time.Minute

// choose reads the manifest that the options name.
func (p *Plan) choose(ctx context.Context) error {
	cluster, err := chooseCluster(ctx, p.o.Store, p.o.Cluster)
	if err != nil {
		return err
	}
	p.ClusterID = cluster.String()
	p.backups = tier.OpenBackups(p.o.Store, cluster)
	if p.names, err = p.backups.List(ctx); err != nil {
		return err
	}
	if len(p.names) == 0 {
		return fmt.Errorf("cluster %s has just deleted its backups", cluster)
	}
	p.Oldest = p.names[0].Time().UTC()
	name, ok := chooseBackup(p.names, p.o.At)
	if !ok {
		return fmt.Errorf("no backup is as old as %s: the oldest is --at %s", stamp(p.o.At), stamp(p.Oldest))
	}
	p.Time = name.Time().UTC()
	if p.manifest, err = p.backups.Manifest(ctx, name); err != nil {
		return p.unusable(ctx, err)
	}
	if im := p.manifest.Image; im.Tier() == nil || im.TopicByName(topicname.TransactionState) == nil {
		return p.unusable(ctx, errors.New("its metadata is incomplete"))
	}
	return p.manifest.Image.CheckLevel()
}

// unusable adds a remedy to an error of reading the backup. Only the operator may choose an older one, which loses more.
func (p *Plan) unusable(ctx context.Context, err error) error {
	remedy := "correct that and run the restore again"
	earlier := slices.DeleteFunc(slices.Clone(p.names), func(n tier.BackupName) bool { return !n.Time().Before(p.Time) })
	switch older, searchErr := p.lastUsable(ctx, earlier, err); {
	case searchErr != nil:
		remedy += fmt.Sprintf(" (the search for an earlier backup has failed: %v)", searchErr)
	case older == tier.BackupName{}:
		remedy += ", since no earlier backup is complete without that object"
	default:
		remedy += ", or restore the newest earlier backup that does not need that object with --at " + stamp(older.Time())
	}
	return fmt.Errorf("cannot use the backup of %s: %w; %s", stamp(p.Time), err, remedy)
}

// chooseCluster returns the cluster with that ID, or the store's only one. The ID is written as
// clients show it, or in hexadecimal like the cluster's folder.
func chooseCluster(ctx context.Context, store tier.Store, id string) (meta.ID, error) {
	clusters, err := tier.BackupClusters(ctx, store)
	if err != nil {
		return meta.ID{}, fmt.Errorf("list the backups in %s: %w", store, err)
	}
	if len(clusters) == 0 {
		return meta.ID{}, fmt.Errorf("%s holds no finished backup: give the --tier of a cluster that has run with %s", store, meta.BackupInterval)
	}
	for _, c := range clusters {
		if id == c.String() || id == hex.EncodeToString(c[:]) || id == "" && len(clusters) == 1 {
			return c, nil
		}
	}
	var choices strings.Builder
	for _, c := range clusters {
		names, err := tier.OpenBackups(store, c).List(ctx)
		if err != nil {
			return meta.ID{}, err
		}
		if len(names) > 0 {
			fmt.Fprintf(&choices, "\n  --cluster %s  (last backup %s)", c, stamp(names[len(names)-1].Time()))
		}
	}
	if id != "" {
		return meta.ID{}, fmt.Errorf("%s holds no backup of cluster %q; choose one of these:%s", store, id, &choices)
	}
	return meta.ID{}, fmt.Errorf("%s holds backups of %d clusters; choose one:%s", store, len(clusters), &choices)
}

// chooseBackup returns the last backup that is not after at. The zero time allows all.
func chooseBackup(names []tier.BackupName, at time.Time) (tier.BackupName, bool) {
	for _, name := range slices.Backward(names) {
		if at.IsZero() || !name.Time().After(at) {
			return name, true
		}
	}
	return tier.BackupName{}, false
}

// stamp returns a backup's time in the form that selects it.
func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

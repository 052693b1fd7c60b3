package raftlog

import (
	"errors"
	"log/slog"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// Create writes a new log in dir that begins with im, and whose only voter is that data directory.
func Create(fsys vfs.FS, dir string, voter meta.ID, im *meta.Image) error {
	log, err := Open(fsys, dir, false, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	w := quorum.FirstWrite(voter.RaftID())
	w.HardState.Commit = new(im.Index())
	w.Snapshot.Metadata.Index = new(im.Index())
	w.Snapshot.Data = meta.EncodeImage(im)
	return errors.Join(log.Save(w), log.Close())
}

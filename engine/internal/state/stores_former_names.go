package state

import (
	"errors"
	"path"
	"slices"

	"github.com/millrace/millrace/engine/internal/committed"
)

// formerDir is the name to which a store's directory is moved before it is removed, so that a crash leaves no partial
// store under the real name. No node can have this name.
const formerDir = ".former"

// removeFormerStores removes the stores that the backend's operators have had under other stable names, unless
// a holder still uses them. The backend's own stores must be open, since their locks keep other processes out.
func (b *Backend) removeFormerStores() error {
	s, own := b.stores(), map[string]bool{}
	for _, k := range b.states {
		own[committed.OriginalName(k.name)] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	dirs, err := s.options.FS.List(s.options.Dir)
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		name := nameOfDir(dir)
		if dir != formerDir && (!own[committed.OriginalName(name)] || b.Last.UsesName(name) || s.isHeld(name)) {
			continue
		}
		if err := s.remove(name, dir); err != nil {
			return err
		}
	}
	return nil
}

// isHeld reports whether any holder may use a store.
func (s *Stores) isHeld(name string) bool {
	return slices.ContainsFunc(s.slots, func(p slot) bool {
		return p.holder != nil && (p.holder.names == nil || slices.Contains(p.holder.names, name))
	})
}

func (s *Stores) remove(name, dir string) error {
	if st := s.open[name]; st != nil {
		delete(s.open, name)
		if err := errors.Join(st.flush.close(), st.Close()); err != nil {
			return err
		}
	}
	fs, former := s.options.FS, path.Join(s.options.Dir, formerDir)
	if err := fs.RemoveAll(former); err != nil || dir == formerDir {
		return err
	}
	if err := fs.Rename(path.Join(s.options.Dir, dir), former); err != nil {
		return err
	}
	if err := fs.SyncDir(s.options.Dir); err != nil { // or a crash could undo the rename, and keep some removals
		return err
	}
	return fs.RemoveAll(former)
}

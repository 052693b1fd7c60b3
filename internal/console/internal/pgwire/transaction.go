package pgwire

import "slices"

// transaction is the status that drivers expect. Since nothing is written, all that it can take back is a SET.
// Outside a block, the messages up to a Sync are one transaction, and so are the statements of a simple query.
type transaction struct {
	open       bool // a block has begun
	failed     bool
	savepoints []savepoint
}

type savepoint struct {
	name    string
	changes int // of the settings before it
}

func (t *transaction) status() byte {
	switch {
	case t.failed:
		return 'E'
	case t.open:
		return 'T'
	}
	return 'I'
}

func (s *session) beginTransaction() error {
	if s.transaction.open {
		s.notify("WARNING", activeTransaction, "there is already a transaction in progress")
	}
	s.transaction.open = true
	return nil
}

func (s *session) failTransaction() {
	if s.transaction.open {
		s.transaction.failed = true
	} else {
		s.endTransaction(false)
	}
}

// endBlock is COMMIT or ROLLBACK. With chain, the next block begins at once.
func (s *session) endBlock(commit, chain bool) error {
	if !s.transaction.open {
		s.notify("WARNING", noActiveTransaction, "there is no transaction in progress")
	}
	s.endTransaction(commit && !s.transaction.failed)
	s.transaction.open = chain
	return nil
}

func (s *session) endTransaction(commit bool) {
	s.closePortals()
	s.dropSavepoints(0)
	if commit {
		s.settings.commit()
	} else {
		s.settings.rollBack(0)
	}
	s.transaction = transaction{}
}

func (s *session) addSavepoint(name string) error {
	if !s.transaction.open {
		return errorf(noActiveTransaction, "SAVEPOINT can only be used in transaction blocks")
	}
	if err := s.account.reserve(entryBytes + len(name)); err != nil {
		return err
	}
	s.transaction.savepoints = append(s.transaction.savepoints, savepoint{name, len(s.settings.changes)})
	return nil
}

func (s *session) releaseSavepoint(name string) error {
	i, err := s.findSavepoint(name)
	if err == nil {
		s.dropSavepoints(i)
	}
	return err
}

func (s *session) rollBackTo(name string) error {
	i, err := s.findSavepoint(name)
	if err != nil {
		return err
	}
	s.settings.rollBack(s.transaction.savepoints[i].changes)
	s.dropSavepoints(i + 1)
	s.transaction.failed = false
	return nil
}

func (s *session) findSavepoint(name string) (int, error) {
	if !s.transaction.open {
		return 0, errorf(noActiveTransaction, "savepoints can only be used in transaction blocks")
	}
	for i, p := range slices.Backward(s.transaction.savepoints) {
		if p.name == name {
			return i, nil
		}
	}
	return 0, errorf(invalidSavepoint, "savepoint %q does not exist", name)
}

// dropSavepoints keeps only the first so many.
func (s *session) dropSavepoints(kept int) {
	for _, p := range s.transaction.savepoints[kept:] {
		s.account.release(entryBytes + len(p.name))
	}
	s.transaction.savepoints = truncate(s.transaction.savepoints, kept)
}

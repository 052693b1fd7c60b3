package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"

	"github.com/millrace/millrace/log/internal/meta"
)

// DamageError reports a corrupt metadata log. It matches ErrCorrupt.
type DamageError struct {
	// Dir is the directory of the log.
	Dir string
	// Fault is the first fault found; Verify reports all of them.
	Fault Fault
}

func (e *DamageError) Error() string {
	where := "the metadata log in " + e.Dir + " is damaged"
	switch {
	case e.Fault.Kind == Replaceable:
		where = "the metadata log in " + e.Dir + " cannot be opened because of " + e.Fault.File
	case e.Fault.Position > 0:
		where += fmt.Sprintf(" from byte %d of %s on", e.Fault.Position, e.Fault.File)
	case e.Fault.File != "":
		where += " in " + e.Fault.File
	}
	return fmt.Sprintf("%s: %s; nothing there was changed or deleted: %s (`millrace log verify %s` reads the whole data directory and says what else is damaged)",
		where, e.Fault.What, e.Fault.Do, path.Dir(e.Dir))
}

// Is reports whether target is ErrCorrupt.
func (e *DamageError) Is(target error) bool { return target == meta.ErrCorrupt }

// Kind classifies a fault by its effect on opening the log.
type Kind uint8

// The kinds of faults.
const (
	// Damaged: saved data is no longer readable.
	Damaged Kind = iota
	// Newer: a newer program wrote it.
	Newer
	// Replaceable: a file prevents startup but holds no saved data.
	Replaceable
	// Unknown: something is unrecognized but harmless.
	Unknown
)

// Fault is one problem found in a metadata log.
type Fault struct {
	Kind Kind
	// File is the name in the log's directory, or "" if unknown. Position is the first
	// unreadable byte, or 0 if unknown.
	File     string
	Position int64
	// What is wrong, and what an operator can do about it.
	What string
	Do   string

	cause error
}

// advice is the remedy for each kind of fault.
var advice = map[Kind]string{
	Damaged: "restore that directory as a whole from a backup made while the node was stopped; on a cluster's only node there is no other copy",
	Newer:   "start the newer millrace that wrote it",
	Replaceable: "move that file away: it holds only the settings of the program that ran last, " +
		"and each start rewrites it",
	Unknown: "nothing",
}

// InCluster returns f with advice for a member of a cluster, whose backups are old copies.
func (f Fault) InCluster() Fault {
	if f.Kind == Damaged {
		f.Do = "the other nodes have the metadata, so move the whole data directory away, join with a new invitation and remove the old node id with " +
			"\"millrace cluster retire --dead\"; restore a backup only if no other node is left"
	}
	return f
}

// faultOf classifies an error from reading the log. I/O and permission errors are not faults.
func faultOf(err error) (f Fault, isFault bool) {
	f = Fault{What: oneLine(err), cause: err}
	var errno syscall.Errno
	switch {
	case errors.Is(err, meta.ErrUnknownRecord):
		f.Kind = Newer
	case errors.As(err, &errno) && !errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
		return f, false
	}
	f.Do = advice[f.Kind]
	return f, true
}

// err returns the error with which Open reports the fault, or nil if it is harmless.
func (f Fault) err(dir string) error {
	switch f.Kind {
	case Newer:
		return fmt.Errorf("metadata log in %s: %w", dir, f.cause)
	case Unknown:
		return nil
	}
	return &DamageError{Dir: dir, Fault: f}
}

// oneLine returns an error's text on one line, without Pebble's stack traces.
func oneLine(err error) string {
	var parts []string
	for line := range strings.Lines(err.Error()) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "<") {
			parts = append(parts, line)
		}
	}
	return strings.ReplaceAll(strings.Join(parts, "; "), meta.ErrCorrupt.Error()+": ", "") // redundant in a fault
}

package lake

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/millrace/millrace/internal/text/glob"
)

// ErrChanged means that an object was replaced or removed after it was listed.
var ErrChanged = errors.New("it was replaced or removed while it was read")

// Object is an entry of a listing.
type Object struct {
	Key      string // with / between folders
	Size     int64
	Version  string // changes with the content
	Modified time.Time
	// A file also has an inode, which a rename keeps, and the time of that inode's last change in nanoseconds,
	// which no program can set back. They are 0 if unknown.
	Inode, Touched int64
}

// Store is where a source reads. Its methods may be called concurrently.
type Store interface {
	// Name returns what users call an object: its key after a fixed prefix. Marks are stored under it.
	Name(key string) string
	// List calls found, in any order, until it returns false. It may include objects that do not match.
	List(ctx context.Context, p *glob.Pattern, found func(Object) bool) error
	// Open returns the listed version of an object, whose reads last as long as ctx. Either fails with
	// ErrChanged if that version is gone.
	Open(ctx context.Context, o Object) (Content, error)
	Close() error
}

// Content is an open object.
type Content interface {
	io.ReaderAt
	io.Closer
}

// Target is where a sink writes. One goroutine at a time calls it.
type Target interface {
	// Create stores what write produces, whole or not at all, and durably. If the key exists, it leaves that
	// object alone and succeeds. If write fails, it returns that error.
	Create(ctx context.Context, key string, write func(io.Writer) error) error
	// Keys calls found with the keys that Create has made, among others and in any order, until it returns false.
	Keys(ctx context.Context, found func(key string) bool) error
	Close() error
}

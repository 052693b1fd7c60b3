package file

import (
	"os"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
)

const (
	// listingCost is how much each file lengthens the life of a listing. That keeps listing below 1 % of a processor.
	listingCost = 3 * time.Millisecond
	// coarsestTime is the resolution of modification times on FAT.
	coarsestTime = 2 * time.Second
)

// lastListing saves listing a large pattern while its folders are unchanged. It also expires, since a renamed file can
// grow, and some file systems do not date their folders.
type lastListing struct {
	splits  []connectors.Split
	dirs    []string // those that were listed; a new one changes its parent
	folders uint64   // see folderVersion
	expires time.Time
}

// folderVersion returns a hash of the metadata of the pattern's folders, or 0 if a further change might not alter it.
func (s *source) folderVersion() uint64 {
	var b []byte
	for _, folder := range s.last.dirs {
		info, err := os.Stat(folder)
		if err != nil || time.Since(info.ModTime()).Abs() < coarsestTime {
			return 0
		}
		b = appendMetadata(append(b, folder...), info)
	}
	return xxh3.Hash(b)
}

// holds reports whether the listing is still good for a folderVersion.
func (l *lastListing) holds(folders uint64) bool {
	return folders != 0 && folders == l.folders && time.Now().Before(l.expires)
}

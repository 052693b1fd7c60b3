//go:build !linux && !darwin

package lake

import "io/fs"

// inodeOf returns Object.Inode and Object.Touched. The modification time stands in for the latter.
func inodeOf(info fs.FileInfo) (inode, touched int64) { return 0, max(info.ModTime().UnixNano(), 1) }

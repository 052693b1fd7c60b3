//go:build !linux

package file

import "os"

func birthTime(*os.File) int64 { return 0 }

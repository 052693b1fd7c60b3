package file

import "testing"

func TestManyFilesShareTheirBuffers(t *testing.T) {
	for _, files := range []int64{1, 32, 33, 365, 512} {
		if total := files * (chunkBytes >> shrinkFor(files)); total > 32*chunkBytes || files <= 32 && shrinkFor(files) > 0 {
			t.Errorf("%d files read %d bytes at once, in chunks halved %d times", files, total, shrinkFor(files))
		}
	}
}

package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/millrace/millrace/internal/net/renew"
)

func crcOf(content []byte) uint32 { return crc32.Checksum(content, crc32.MakeTable(crc32.Castagnoli)) }

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

func serve(t *testing.T, handler http.HandlerFunc) Access {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return Access{Endpoint: s.URL, Region: "test", Keys: renew.Fixed(Keys{ID: "key", Secret: "secret"})}
}

// newFolder returns a folder in a store that "verifies", "ignores" or "refuses" a CRC.
func newFolder(t *testing.T, treatment string) *Folder {
	var objects sync.Map
	return NewFolder("lake", "prod/", serve(t, func(w http.ResponseWriter, r *http.Request) {
		key := strings.TrimPrefix(r.URL.Path, "/lake/")
		body, err := io.ReadAll(r.Body)
		differs := func(header string, sum []byte) bool {
			return r.Header.Get(header) != "" && r.Header.Get(header) != base64.StdEncoding.EncodeToString(sum)
		}
		digest := md5.Sum(body)
		switch content, exists := objects.Load(key); {
		case treatment == "refuses" && r.Header.Get("X-Amz-Checksum-Crc32c") != "":
			refuse(w, 400, "InvalidArgument")
		case err != nil, differs("Content-Md5", digest[:]), treatment == "verifies" && differs("X-Amz-Checksum-Crc32c", binary.BigEndian.AppendUint32(nil, crcOf(body))):
			refuse(w, 400, "BadDigest")
		case r.Method == http.MethodPut:
			objects.Store(key, body)
		case key == "":
			fmt.Fprint(w, "<ListBucketResult><Contents><Key>prod/a/</Key></Contents>")
			for key, content := range objects.Range {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(content.([]byte)))
			}
			fmt.Fprint(w, "</ListBucketResult>")
		case !exists:
			refuse(w, 404, "NoSuchKey")
		case r.Method == http.MethodDelete:
			objects.Delete(key)
			w.WriteHeader(http.StatusNoContent)
		default:
			http.ServeContent(w, r, "", time.Unix(1e9, 0), bytes.NewReader(content.([]byte)))
		}
	}))
}

// put stores "hello" with its checksum, but reads the given contents, one in each pass.
func put(ctx context.Context, f *Folder, key string, passes ...string) error {
	return f.Put(ctx, key, 5, crcOf([]byte("hello")), func() io.Reader {
		content := passes[0]
		passes = passes[1:]
		return strings.NewReader(content)
	})
}

func TestNoStoreKeepsDamagedContent(t *testing.T) {
	for treatment, passes := range map[string]int{"verifies": 1, "ignores": 2, "refuses": 2} {
		ctx, f := t.Context(), newFolder(t, treatment)
		good := slices.Repeat([]string{"hello"}, passes)
		if err := put(ctx, f, "a/good", good...); err != nil {
			t.Errorf("%s: %v", treatment, err)
		}
		if put(ctx, f, "a/bad", "jello", "jello") == nil || put(ctx, f, "a/bad", append(good[1:], "jello")...) == nil {
			t.Errorf("%s: damage was accepted", treatment)
		}
		if err := f.Put(ctx, "a/unread", 5, 0, func() io.Reader { return iotest.ErrReader(iotest.ErrTimeout) }); err != iotest.ErrTimeout {
			t.Errorf("%s: the reader's error became %v", treatment, err)
		}
		var listed string
		if err := f.List(ctx, "", func(key string, size int64) { listed += fmt.Sprintln(key, size) }); err != nil || listed != "a/good 5\n" {
			t.Errorf("%s: listed %q, %v", treatment, listed, err)
		}
	}
}

func TestReadAndDelete(t *testing.T) {
	ctx, f, p := t.Context(), newFolder(t, "verifies"), make([]byte, 3)
	if err := errors.Join(put(ctx, f, "a", "hello"), f.ReadAt(ctx, "a", p, 2)); err != nil || string(p) != "llo" {
		t.Fatalf("read %q, %v", p, err)
	}
	for _, off := range []int64{3, 5} {
		if err := f.ReadAt(ctx, "a", p, off); !errors.Is(err, io.EOF) {
			t.Errorf("at %d: %v", off, err)
		}
	}
	for limit, want := range map[int64]string{4: "", 5: "hello"} {
		if got, err := f.bucket.Get(ctx, "prod/a", limit); string(got) != want || (err != nil) != (want == "") {
			t.Errorf("with a limit of %d: %q, %v", limit, got, err)
		}
	}
	if err := errors.Join(f.Delete(ctx, "a"), f.Delete(ctx, "a")); err != nil {
		t.Error(err)
	}
	if err := f.ReadAt(ctx, "a", p, 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a deleted object: %v", err)
	}
}

func TestAMissingBucketIsNoMissingObject(t *testing.T) {
	ctx, f := t.Context(), NewFolder("lake", "", serve(t, func(w http.ResponseWriter, _ *http.Request) { refuse(w, 404, "NoSuchBucket") }))
	for i, err := range []error{put(ctx, f, "a"), f.ReadAt(ctx, "a", make([]byte, 1), 0), f.List(ctx, "a/", nil), f.Delete(ctx, "a")} {
		if err == nil || errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "aws s3 mb s3://lake") {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

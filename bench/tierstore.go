package main

import (
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// storeDelay is about the time to the first byte from Amazon S3.
const storeDelay = 30 * time.Millisecond

// slowStore is a directory that serves as much of S3's protocol as a tier needs, each request after storeDelay.
// A real store would take the processors from the node.
type slowStore string

func (s slowStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	time.Sleep(storeDelay)
	_, key, _ := strings.Cut(r.URL.Path[1:], "/")
	file := filepath.Join(string(s), url.PathEscape(key))
	w.Header().Set("ETag", `"0"`)
	var err error
	switch {
	case key == "":
		err = s.list(w, r.FormValue("prefix"))
	case r.Method == http.MethodPut:
		err = s.put(w, r, file)
	case r.Method == http.MethodDelete:
		_ = os.Remove(file) // it may not exist
		w.WriteHeader(http.StatusNoContent)
	default:
		http.ServeFile(w, r, file)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (s slowStore) list(w io.Writer, prefix string) error {
	files, err := os.ReadDir(string(s))
	if err != nil {
		return err
	}
	fmt.Fprint(w, "<ListBucketResult>")
	for _, f := range files {
		if key, _ := url.PathUnescape(f.Name()); strings.HasPrefix(key, prefix) {
			if info, err := f.Info(); err == nil {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, info.Size())
			}
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
	return nil
}

// put verifies the CRC-32C as Amazon S3 and MinIO do, or the node would compute an MD5.
func (s slowStore) put(w http.ResponseWriter, r *http.Request, file string) error {
	f, err := os.CreateTemp(string(s), ".upload")
	if err != nil {
		return err
	}
	crc := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	_, err = io.CopyBuffer(io.MultiWriter(f, crc), r.Body, make([]byte, 256<<10))
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil { // a later write-back would disturb a measurement
		return err
	}
	if r.Header.Get("X-Amz-Checksum-Crc32c") != base64.StdEncoding.EncodeToString(crc.Sum(nil)) {
		http.Error(w, "<Error><Code>BadDigest</Code></Error>", http.StatusBadRequest)
		return nil
	}
	return os.Rename(f.Name(), file)
}

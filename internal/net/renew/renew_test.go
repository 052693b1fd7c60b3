package renew

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// write keeps the file's time, as some tools do.
func write(path, text string) string {
	must(0, os.WriteFile(path, []byte(text), 0o600))
	must(0, os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0)))
	return path
}

func TestAnUnusableFileKeepsTheValueAndWarnsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		path := write(filepath.Join(t.TempDir(), "password"), "one\n")
		v := must(Password(path, slog.New(slog.NewTextHandler(&logged, nil))))
		expect := func(want string, warnings int) {
			t.Helper()
			for range 3 {
				time.Sleep(Interval)
				if got := v.Get(); got != want || strings.Count(logged.String(), "WARN") != warnings {
					t.Fatalf("got %q, want %q and %d warnings in\n%s", got, want, warnings, &logged)
				}
			}
		}
		write(path, "two\n")
		expect("two", 0)
		write(path, "")
		expect("two", 1)
		must(0, os.Remove(path))
		expect("two", 2)
		write(path, "three")
		expect("three", 2)
	})
}

func TestASwappedFolderIsReadAfterARefusal(t *testing.T) {
	dir := t.TempDir()
	mount := func(text string) { // as Kubernetes does
		version := t.TempDir()
		write(filepath.Join(version, "password"), text)
		must(0, os.Symlink(version, filepath.Join(dir, "..tmp")))
		must(0, os.Rename(filepath.Join(dir, "..tmp"), filepath.Join(dir, "..data")))
	}
	mount("one")
	must(0, os.Symlink("..data/password", filepath.Join(dir, "password")))
	v := must(Password(filepath.Join(dir, "password"), nil))
	if v.Refused() || v.Get() != "one" {
		t.Error("a password that never worked is worth waiting for")
	}
	v.Accepted()
	mount("two")
	if !v.Refused() || v.Get() != "two" {
		t.Errorf("after a refusal: %q", v.Get())
	}
}

func TestAPipeIsReadOnce(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /dev/fd")
	}
	r, w, err := os.Pipe()
	must(0, err)
	defer r.Close()
	must(w.WriteString("piped"))
	must(0, w.Close())
	v := must(Password(fmt.Sprint("/dev/fd/", r.Fd()), nil))
	v.Accepted()
	if v.Refused() || v.Get() != "piped" {
		t.Errorf("got %q, renewable: %v", v.Get(), v.Renewable())
	}
}

func TestADiskThatHangsStopsOneCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := make(chan int, 1)
		disk <- 7
		v := must(New("", nil, func(in *Inputs) (int, error) { return Watch(in, func() int { return <-disk }), nil }))
		go v.Get()
		synctest.Wait()
		if got := v.Get(); got != 7 {
			t.Errorf("got %d", got)
		}
		close(disk)
	})
}

package file

import (
	"fmt"
	"testing"
	"testing/synctest"
)

// A second rotation while the reader chose the next file made it skip one. Here the reader has listed the folder
// after some steps of that rotation, and chooses after more.
func TestARotationDuringTheChoiceOfTheNextFile(t *testing.T) {
	rename := func(from, to string) func(*runs) { return func(r *runs) { r.rename(from, to) } }
	write := func(r *runs) { r.write("a.log", "three") }
	for name, c := range map[string]struct {
		first string
		steps []func(*runs)
	}{
		"counted": {"a.log.1", []func(*runs){rename("a.log.1", "a.log.2"), func(r *runs) { r.compress("a.log.2") }, rename("a.log", "a.log.1"), write}},
		"dated":   {"a.log-20260101", []func(*runs){rename("a.log", "a.log-20260102"), write}},
		"copied":  {"a.log-20260101", []func(*runs){func(r *runs) { r.copyTruncate("a.log", "a.log-20260102") }, write}},
	} {
		for listed := range c.steps {
			for chosen := listed + 1; chosen <= len(c.steps); chosen++ {
				t.Run(fmt.Sprint(name, listed, chosen), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						r, done := newRuns(t, "a.log"), 0
						rotate := func(steps int) {
							for ; done < steps; done++ {
								c.steps[done](r)
							}
						}
						r.write("a.log", "one")
						f := r.follow()
						defer f.end()
						f.expect("one")
						r.rename("a.log", c.first)
						r.write("a.log", "two")
						rotate(listed)
						in := f.reader.(*reader)
						in.last = true
						_, err := in.choose(func(files *folder) (bool, error) {
							files.find(in.path, in.identity())
							rotate(chosen)
							return in.leave(files, false)
						})
						r.must(err)
						rotate(len(c.steps))
						f.expect("two three")
					})
				})
			}
		}
	}
}

// A rotation between the listing and the first read gave a new split a file that had been read.
func TestARotationBeforeANewSplitIsOpened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRuns(t, "*")
		r.write("a.log", "read")
		r.run()
		r.write("a.log.1", "unread")
		s := r.source(true)
		splits, err := s.Splits(t.Context())
		r.must(err)
		r.rename("a.log.1", "a.log.2")
		r.rename("a.log", "a.log.1")
		in, err := s.Open(t.Context(), splits[1], nil)
		r.must(err)
		f := following{r, in, s}
		defer f.end()
		f.expect("")
		r.expectRun("under the new name", "unread")
	})
}

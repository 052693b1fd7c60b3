package lake

import (
	"path"
	"slices"
	"strings"
	"testing"
)

func FuzzAValueStaysOneFolder(f *testing.F) {
	for _, value := range []string{"", "a b", "../../x", "..", "a/b=c", "100%", "%2F", "a+b", "\x00\n", `\`, "é", "NULL", nullFolder, "end. "} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		key := string(appendEscaped([]byte("k="), value)) + "/file"
		if path.Clean(key) != key || strings.Count(key, "/") != 1 || strings.ContainsAny(key, "\\\x00*?[") {
			t.Errorf("%q has the key %q", value, key)
		}
		if got := folderValues(key); !slices.Equal(got, []folderValue{{"k", value, false}}) {
			t.Errorf("%q comes back as %+v", value, got)
		}
	})
}

func TestFolderValues(t *testing.T) {
	got := folderValues("t/a=1/b=100%/=x/c=" + nullFolder + "/a=2%3A/d=file")
	if want := []folderValue{{"a", "2:", false}, {"b", "100%", false}, {"c", nullFolder, true}}; !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

package lake

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

func FuzzAValueStaysOneFolder(f *testing.F) {
	for _, value := range []string{"", "a b", "../../x", "..", "a/b=c", "100%", "%2F", "a+b", "\x00\n", `\`, "é", "NULL", nullFolder, flinkNullFolder, "end. "} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		key := string(appendEscaped([]byte("k="), value)) + "/file"
		if path.Clean(key) != key || strings.Count(key, "/") != 1 || strings.ContainsAny(key, "\\\x00*?[") {
			t.Errorf("%q has the key %q", value, key)
		}
		if got := folderValues(key); len(got) != 1 || got[0].value != value || got[0].isNull(columnar.Type{Kind: columnar.String, Nullable: true}) {
			t.Errorf("%q comes back as %+v", value, got)
		}
	})
}

func TestFolderValues(t *testing.T) {
	got := folderValues("t/a=1/b=100%/=x/c=" + nullFolder + "/a=2%3A/d=file")
	if want := []folderValue{{"a", "2:", "2%3A", 52}, {"b", "100%", "100%", 13}, {"c", nullFolder, nullFolder, 45}}; !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

package calendar

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// TestBuiltInZones: the data were a year old, and Vancouver's days began an hour off.
func TestBuiltInZones(t *testing.T) {
	db, err := openDatabase("")
	if err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`^\d{4}[a-z]$`).MatchString(db.version) || db.version < "2026f" {
		t.Errorf("the version is %q", db.version)
	}
	for _, name := range db.names {
		if _, err := db.zone(name); err != nil {
			t.Error(err)
		}
	}
	vancouver, err := db.zone("America/Vancouver")
	if err != nil {
		t.Fatal(err)
	}
	if hour := time.Date(2026, 12, 1, 20, 0, 0, 0, time.UTC).In(vancouver).Hour(); hour != 13 {
		t.Errorf("20:00 UTC is %d:00 in Vancouver", hour)
	}
}

func TestZonesFromDirectory(t *testing.T) {
	dir := t.TempDir()
	if _, err := openDatabase(dir); err == nil || !strings.Contains(err.Error(), ZonesVariable) {
		t.Errorf("an empty directory: %v", err)
	}
	builtIn, err := openDatabase("")
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{
		os.CopyFS(dir, builtIn.files),
		os.Remove(filepath.Join(dir, "+VERSION")),
		os.WriteFile(filepath.Join(dir, "tzdata.zi"), []byte("# version 2099a\nR d 1916 o\n"), 0o644),
		os.Rename(filepath.Join(dir, "Asia", "Tokyo"), filepath.Join(dir, "Europe", "Berlin")),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := openDatabase(dir)
	if err != nil {
		t.Fatal(err)
	}
	berlin, err := db.zone("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	if hour := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).In(berlin).Hour(); hour != 9 || db.version != "2099a" {
		t.Errorf("version %q, and midnight UTC is %d:00 in a zone with Tokyo's rules", db.version, hour)
	}
}

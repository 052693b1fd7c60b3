package calendar

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// ZonesVariable is the environment variable that names a directory of zone data, such as
// /usr/share/zoneinfo, to use instead of the built-in data.
const ZonesVariable = "MILLRACE_ZONEINFO"

// zoneinfo is the IANA Time Zone Database, packed from the directory that ZonesVariable names.
//
//go:generate go run pack.go
//go:embed zoneinfo.zip
var zoneinfo string

// database is a release of the IANA Time Zone Database.
type database struct {
	files   fs.FS
	names   []string // of the zones
	version string   // such as 2026f
	loaded  sync.Map // of *time.Location, by name
}

// zones is the database of this process. It is chosen once, so all operators agree.
var zones = sync.OnceValues(func() (*database, error) { return openDatabase(os.Getenv(ZonesVariable)) })

// openDatabase opens a directory of zone files, or for "" the built-in data.
func openDatabase(dir string) (*database, error) {
	db := &database{files: os.DirFS(dir), version: "of an unknown release"}
	var err error
	if dir == "" {
		if db.files, err = zip.NewReader(strings.NewReader(zoneinfo), int64(len(zoneinfo))); err != nil {
			panic("calendar: the embedded time zones: " + err.Error())
		}
	}
	if db.names, err = ZoneNames(db.files); err != nil || !slices.Contains(db.names, "Europe/London") {
		return nil, fmt.Errorf("%s names %s, which holds no time zones; it needs a directory such as /usr/share/zoneinfo", ZonesVariable, dir)
	}
	for _, name := range []string{"tzdata.zi", "+VERSION"} { // on Linux, and on macOS
		if text, err := fs.ReadFile(db.files, name); err == nil {
			line, _, _ := strings.Cut(string(text), "\n")
			db.version = strings.TrimPrefix(line, "# version ")
		}
	}
	return db, nil
}

// ZoneNames lists the zones in a directory of zone files. Other files there have a dot or begin
// in lower case.
func ZoneNames(files fs.FS) (names []string, err error) {
	err = fs.WalkDir(files, ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && path[0] >= 'A' && path[0] <= 'Z' && !strings.Contains(path, ".") {
			names = append(names, path)
		}
		return err
	})
	return names, err
}

// ZonesVersion returns the release of the zone data in use, such as 2026f, and their directory
// unless they are built in.
func ZonesVersion() (version, dir string, err error) {
	db, err := zones()
	if err != nil {
		return "", "", err
	}
	return db.version, os.Getenv(ZonesVariable), nil
}

// Zone finds a time zone by its name in the IANA database. Every name of UTC gives
// time.UTC. A *spec.Error without a place names the nearest zone.
func Zone(name string) (*time.Location, error) {
	db, err := zones()
	if err != nil {
		return nil, spec.Errorf(spec.Pos{}, "unknown-zone", "%s", err)
	}
	return db.zone(name)
}

// ZoneSpelling returns the name of the zone that differs from name only in case, or else name.
func ZoneSpelling(name string) string {
	if db, err := zones(); err == nil {
		if i := slices.IndexFunc(db.names, func(known string) bool { return strings.EqualFold(known, name) }); i >= 0 {
			return db.names[i]
		}
	}
	return name
}

func (db *database) zone(name string) (*time.Location, error) {
	if zone, ok := db.loaded.Load(name); ok {
		return zone.(*time.Location), nil
	}
	if !slices.Contains(db.names, name) {
		e := spec.Errorf(spec.Pos{}, "unknown-zone", "unknown time zone %q", name)
		e.Hint = db.nearest(name)
		return nil, e
	}
	data, err := fs.ReadFile(db.files, name)
	if err != nil {
		return nil, fmt.Errorf("read time zone: %w", err)
	}
	zone, err := time.LoadLocationFromTZData(name, data)
	if err != nil {
		return nil, fmt.Errorf("read time zone %s: %w", name, err)
	}
	if bytes.HasSuffix(data, []byte("\nUTC0\n")) {
		zone = time.UTC
	}
	db.loaded.Store(name, zone)
	return zone, nil
}

// nearest returns a hint for an unknown name: a typo, or a city without its continent.
// Abbreviations such as PST resemble others that mean something else.
func (db *database) nearest(name string) string {
	meant := ""
	for _, known := range db.names {
		city := known[strings.LastIndexByte(known, '/')+1:]
		if strings.EqualFold(known, name) || meant == "" && strings.EqualFold(city, strings.ReplaceAll(name, " ", "_")) {
			meant = known
		}
	}
	if meant == "" && len(name) > len("AEST") {
		meant = spec.Nearest(name, db.names)
	}
	if meant != "" {
		return "did you mean " + meant + "?"
	}
	return "zones are named by continent and city, such as Europe/Berlin"
}

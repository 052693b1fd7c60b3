package calendar

import (
	"archive/zip"
	_ "embed"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// zoneinfo is the IANA Time Zone Database as Go distributes it.
//
//go:generate cp $GOROOT/lib/time/zoneinfo.zip .
//go:embed zoneinfo.zip
var zoneinfo string

var archive = sync.OnceValue(func() *zip.Reader {
	r, err := zip.NewReader(strings.NewReader(zoneinfo), int64(len(zoneinfo)))
	if err != nil {
		panic("calendar: the embedded time zones: " + err.Error())
	}
	return r
})

// Zone finds a time zone by its name in the IANA database. Every name of UTC gives
// time.UTC. A *spec.Error without a place names the nearest zone.
func Zone(name string) (*time.Location, error) {
	for _, f := range archive().File {
		if f.Name != name {
			continue
		}
		r, err := f.Open()
		if err != nil {
			return nil, err
		}
		defer r.Close()
		data, err := io.ReadAll(r)
		if err != nil {
			return nil, err
		}
		zone, err := time.LoadLocationFromTZData(name, data)
		if err == nil && strings.HasSuffix(string(data), "\nUTC0\n") {
			zone = time.UTC
		}
		return zone, err
	}
	e := spec.Errorf(spec.Pos{}, "unknown-zone", "unknown time zone %q", name)
	e.Hint = nearestZone(name)
	return nil, e
}

// nearestZone returns a hint for an unknown name: a typo, or a city without its continent.
// Abbreviations such as PST resemble others that mean something else.
func nearestZone(name string) string {
	var names []string
	meant := ""
	for _, f := range archive().File {
		city := f.Name[strings.LastIndexByte(f.Name, '/')+1:]
		if strings.EqualFold(f.Name, name) || meant == "" && strings.EqualFold(city, strings.ReplaceAll(name, " ", "_")) {
			meant = f.Name
		}
		names = append(names, f.Name)
	}
	if meant == "" && len(name) > len("AEST") {
		meant = spec.Nearest(name, names)
	}
	if meant != "" {
		return "did you mean " + meant + "?"
	}
	return "zones are named by continent and city, such as Europe/Berlin"
}

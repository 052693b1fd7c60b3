// Package profile stores the connection flags of clusters under names. It stores no password or
// key, only the paths of their files.
package profile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// None is the reserved name that selects no profile.
const None = "none"

// DirVariable names the environment variable that moves the Store.
const DirVariable = "MILLRACE_CONFIG_DIR"

// validName admits names that are distinct file names on every system.
var validName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,63}$`)

// Profile maps the names of flags to their values. It always has "brokers".
type Profile map[string]string

// Flags lists the flags that a profile can hold, and files those whose values are paths.
var (
	Flags = []string{
		"brokers", "tls", "tls-ca", "tls-server-name", "tls-cert", "tls-key", "user", "sasl-mechanism", "password-file",
		"token-file", "token-url", "token-scope", "sasl-extensions", "credentials-command", "aws-role",
		"registry", "registry-password-file", "registry-ca", "registry-cert", "registry-key",
	}
	files = []string{"tls-ca", "tls-cert", "tls-key", "password-file", "token-file", "registry-password-file", "registry-ca", "registry-cert", "registry-key"}
)

// Store is a directory of profiles:
//
//	profiles/NAME.json   a Profile
//	current-profile      a name; missing if no profile is in use
//
// Each change replaces or removes a whole file, so concurrent commands need no lock.
type Store struct{ dir string }

// Open returns the user's store, whose directory need not exist.
func Open() (Store, error) {
	if dir := os.Getenv(DirVariable); dir != "" {
		return Store{dir}, nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return Store{}, fmt.Errorf("no directory for profiles (%w): set %s", err, DirVariable)
	}
	return Store{filepath.Join(dir, "millrace")}, nil
}

// Path returns the file of a profile.
func (s Store) Path(name string) string { return filepath.Join(s.dir, "profiles", name+".json") }

// Create stores a new profile. It makes the paths in p absolute, so that they work from any directory.
func (s Store) Create(name string, p Profile) error {
	if !validName.MatchString(name) || name == None {
		return fmt.Errorf("a profile cannot be named %q: use 1 to 64 of a-z, 0-9 and ._-, starting with a letter or digit; %s is reserved", name, None)
	}
	if _, err := os.Stat(s.Path(name)); err == nil {
		return fmt.Errorf("profile %s exists: delete it first, or edit %s", name, s.Path(name))
	}
	for _, flag := range files {
		if p[flag] == "" {
			continue
		}
		info, err := os.Stat(p[flag])
		if err != nil || !info.Mode().IsRegular() {
			return fmt.Errorf("--%s %s: a profile keeps only the path, so name a file that exists", flag, p[flag])
		}
		if p[flag], err = filepath.Abs(p[flag]); err != nil {
			return err
		}
	}
	text, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	return replace(s.Path(name), append(text, '\n'))
}

// Names returns the names of all profiles, sorted.
func (s Store) Names() ([]string, error) {
	entries, err := os.ReadDir(filepath.Join(s.dir, "profiles"))
	var names []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".json"); ok && validName.MatchString(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, ignoreMissing(err)
}

// Load reads a profile. It rejects unknown keys: a misspelt "tls" would send a password in the clear.
func (s Store) Load(name string) (Profile, error) {
	if err := s.find(name); err != nil {
		return nil, err
	}
	var p Profile
	text, err := os.ReadFile(s.Path(name))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &p); err != nil {
		return nil, fmt.Errorf("%s is not a JSON object of strings (%w): correct it, or run millrace profile delete %s", s.Path(name), err, name)
	}
	for flag := range p {
		if !slices.Contains(Flags, flag) {
			return nil, fmt.Errorf("%s has the unknown key %q: use %s", s.Path(name), flag, strings.Join(Flags, ", "))
		}
	}
	if p["brokers"] == "" {
		return nil, fmt.Errorf(`%s names no brokers: add "brokers": "HOST:PORT"`, s.Path(name))
	}
	return p, nil
}

// Current returns the name last passed to Use, or None. A service account whose home directory
// is missing or closed to it has no current profile.
func (s Store) Current() (string, error) {
	if _, err := os.Stat(s.currentPath()); err != nil {
		return None, nil
	}
	name, err := os.ReadFile(s.currentPath())
	return string(bytes.TrimSpace(name)), err
}

// Use makes a profile, or None, the current one.
func (s Store) Use(name string) error {
	if name == None {
		return ignoreMissing(os.Remove(s.currentPath()))
	}
	if _, err := s.Load(name); err != nil {
		return err
	}
	return replace(s.currentPath(), []byte(name+"\n"))
}

// Delete removes a profile. If it was the current one, none is current afterwards.
func (s Store) Delete(name string) error {
	if err := s.find(name); err != nil {
		return err
	}
	if current, _ := s.Current(); current == name {
		if err := s.Use(None); err != nil {
			return err
		}
	}
	return os.Remove(s.Path(name))
}

func (s Store) currentPath() string { return filepath.Join(s.dir, "current-profile") }

// find returns an error unless the profile exists.
func (s Store) find(name string) error {
	names, err := s.Names()
	switch {
	case err != nil || slices.Contains(names, name):
		return err
	case len(names) == 0:
		return fmt.Errorf("unknown profile %q: add it with millrace profile create", name)
	}
	return fmt.Errorf("unknown profile %q: use one of %s", name, strings.Join(names, ", "))
}

// replace writes a file atomically. Only its owner can read it.
func replace(path string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(text)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// The environment variables that choose a cluster.
const (
	BrokersVariable = "MILLRACE_BROKERS"
	NameVariable    = "MILLRACE_PROFILE"
)

// Choice is the cluster that a command uses without --brokers. The zero value leaves the default.
//
// One source supplies all of its flags. Merging sources flag by flag would send the password of
// one cluster to the address of another.
type Choice struct {
	Flags  Profile
	Name   string // of the profile; "" if the flags come from BrokersVariable
	Origin string // the source, for messages
}

// Choose returns the first of: the profile that --profile names, BrokersVariable, the profile that
// NameVariable names, and the current profile.
func Choose(named string) (Choice, error) {
	if named != "" && named != None {
		return load(named, "--profile")
	}
	if brokers := os.Getenv(BrokersVariable); brokers != "" {
		return Choice{Flags: Profile{"brokers": brokers}, Origin: BrokersVariable}, nil
	}
	if named == None {
		return Choice{}, nil
	}
	if name := os.Getenv(NameVariable); name != "" {
		return load(name, NameVariable)
	}
	store, err := Open()
	if err != nil { // without a home directory there are no profiles
		return Choice{}, nil
	}
	name, err := store.Current()
	if err != nil {
		return Choice{}, err
	}
	return load(name, "millrace profile use")
}

func load(name, chosenBy string) (Choice, error) {
	if name == None {
		return Choice{}, nil
	}
	store, err := Open()
	if err != nil {
		return Choice{}, err
	}
	p, err := store.Load(name)
	if err != nil {
		return Choice{}, fmt.Errorf("%w (chosen by %s)", err, chosenBy)
	}
	return Choice{Flags: p, Name: name, Origin: fmt.Sprintf("profile %s (chosen by %s)", name, chosenBy)}, nil
}

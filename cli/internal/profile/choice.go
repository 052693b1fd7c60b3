package profile

import (
	"fmt"
	"os"
)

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

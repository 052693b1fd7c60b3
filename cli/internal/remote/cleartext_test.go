package remote

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/internal/kafka/client"
)

// A forgotten --tls sent the key of a managed cluster over the network in clear text.
func TestSecretsNeedTLSOrAChoice(t *testing.T) {
	for _, c := range []struct {
		broker  string
		flags   []string
		refused bool
	}{
		{"kafka.example:9092", []string{"--sasl-mechanism", "plain"}, true},
		{"kafka.example:9092", []string{"--sasl-mechanism", "OAUTHBEARER"}, true},
		{"kafka.example:9092", []string{"--sasl-mechanism", "PLAIN", "--tls=false"}, false},
		{"kafka.example:9092", []string{"--user", "etl"}, false},
		{"127.0.0.1:9092", []string{"--sasl-mechanism", "PLAIN"}, false},
	} {
		var s Security
		command := &cobra.Command{}
		s.AddFlags(command)
		if err := command.ParseFlags(c.flags); err != nil {
			t.Fatal(err)
		}
		if err := s.checkClearText(client.Security{}, []string{c.broker}); (err != nil) != c.refused {
			t.Errorf("%s with %v: %v", c.broker, c.flags, err)
		}
	}
}

package meta_test

import (
	"testing"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// TestProtocolGolden fixes the names and kinds that nodes of different versions rely on. A
// decoder skips unknown fields, so a renamed ValidateOnly would turn a dry run into a change.
// The file may gain requests and fields, but nothing in it may change.
func TestProtocolGolden(t *testing.T) { meta.CheckProtocol(t, quorum.Greeting{}, quorum.Quorum{}) }

func TestEveryRequestSurvivesTheTrip(t *testing.T) {
	meta.CheckTrips(t, quorum.Greeting{}, quorum.Quorum{})
}

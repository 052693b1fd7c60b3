package queries

import (
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

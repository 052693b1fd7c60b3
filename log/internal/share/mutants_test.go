package share

import (
	"testing"

	"github.com/millrace/millrace/log/internal/sim/mutant"
)

type mutation = mutant.Mutation

// mutations break the machine's invariants, whose numbers they have.
var mutations = []mutation{
	{"1 a locked record is not acquired", "acquire.go", "case r.owner != 0: // locked", "case r.owner != 0 && !BROKEN:"},
	{"1 only the owner acknowledges", "acknowledge.go", "r.owner != o", "@ && !BROKEN"},
	{"1 an expired lock does not count", "acknowledge.go", "m.expire(now)", "if !BROKEN { @ }"},
	{"2 the save in flight confirms no later change", "machine.go", "return m.sent + 1", "if BROKEN && m.saving && m.committed > 0 { return m.sent }; @"},
	{"2 an unknown outcome confirms nothing", "machine.go", "m.saving = false\n\tif err == nil", "@ || BROKEN && m.committed > 0"},
	{"3 a record gets all its attempts", "machine.go", "r.Deliveries >= m.settings.DeliveryLimit", "@ || BROKEN && r.Deliveries > 1"},
	{"3 a save includes locked records", "machine.go", "s.Runs = appendRun(s.Runs, r.Run)", "if !BROKEN || r.owner == 0 { @ }"},
	{"3 the rest of a batch is not skipped", "acquire.go", "return a.next >= batch.To", "@ || BROKEN"},
	{"4 an older epoch cannot load", "state.go", "if leaderEpoch < s.LeaderEpoch", "@ && !BROKEN"},
	{"4 a load fences earlier ones", "state.go", "s.LeaderEpoch, s.Sequence = leaderEpoch, s.Sequence+loadStep", "@; if BROKEN { s.Sequence -= loadStep }"},
	{"4 an older sequence number is refused", "state.go", "next.Sequence < s.Sequence", "@ && !BROKEN"},
	{"4 another state ID is refused", "state.go", "next.ID != s.ID", "@ && !BROKEN"},
	{"5 one save is in flight", "machine.go", "!m.dirty || m.saving", "@ && !BROKEN"},
	{"5 an unknown outcome is repeated", "machine.go", "} else {", "} else if !BROKEN {"},
	{"6 acquiring writes nothing", "acquire.go", "r.Deliveries++", "@; if BROKEN { a.sync() }"},
	{"6 a save counts only attempts that have ended", "machine.go", "r.Deliveries--", "if !BROKEN { @ }"},
}

func TestMutantsAreFound(t *testing.T) { mutant.Find(t, ".", mutant.For("TestModel", mutations)) }

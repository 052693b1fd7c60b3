package meta

import (
	"fmt"
	"strings"
	"testing"
)

func TestInvitations(t *testing.T) {
	c, hour := NewController(ControllerOptions{}), InvitationLifetime.Milliseconds()
	// expect decides a request and restarts from a snapshot. want is the response or part of the error.
	expect := func(req RequestBody, want string) {
		t.Helper()
		resp, records, err := req.decide(c)
		if err == nil && (fmt.Sprint(resp) != want || len(records) == 0) || err != nil && (len(want) < 6 || !strings.Contains(err.Error(), want)) {
			t.Fatalf("%+v: %v, %v, want %s", req, resp, err, want)
		}
		if c.image, err = NewImage().Apply(1, append(c.image.Records(), records...)); err != nil {
			t.Fatal(err)
		}
	}
	propose := func(records ...Record) { expect(ProposeRecords{Records: records}, "<nil>") }
	admit := func(hash string, directory byte, timeMs int64) AdmitNode {
		return AdmitNode{Hash: hash, TimeMs: timeMs, Directory: ID{directory}, Features: SupportedFeatures()}
	}
	propose(&Feature{Name: FeatureVersion, Level: ClusterLevel}, &Node{NodeID: 1, Directory: ID{1}}, &Authority{Key: [32]byte{1}}, &Authority{})

	expect(admit("a", 2, 0), "does not know")
	expect(CreateInvitation{Hash: "a"}, "<nil>")
	expect(admit("a", 2, hour), "expired")
	expect(AdmitNode{Hash: "a", Directory: ID{2}}, "cannot run at")
	expect(admit("a", 2, hour-1), "2")
	expect(CreateInvitation{Hash: "a"}, "<nil>") // a late duplicate
	expect(admit("a", 3, 0), "already used by node 2")
	expect(admit("a", 2, 9*hour), "2")
	// The secret stays in unit files and the key is public: they must not move a running member.
	propose(&Broker{NodeID: 2, Directory: ID{2}})
	expect(admit("a", 2, 0), "already used by node 2")

	propose(&NodeRemoval{NodeID: 2})
	expect(admit("a", 2, 0), "was retired")
	expect(CreateInvitation{Hash: "b"}, "<nil>")
	expect(admit("b", 3, 0), "3")

	var many []Record
	for i := range maxInvitations - 2 {
		many = append(many, &Invitation{Hash: fmt.Sprint(i), ExpiresMs: hour})
	}
	propose(many...)
	expect(CreateInvitation{Hash: "c"}, "wait until one expires")
	expect(CreateInvitation{Hash: "c", TimeMs: hour}, "<nil>")
	if n := c.image.invitations.count; n != maxInvitations || c.image.Authority().Key[0] != 1 {
		t.Errorf("%d invitations, authority %v", n, c.image.Authority())
	}
}

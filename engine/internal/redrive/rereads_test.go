package redrive

import "testing"

// A nightly rewind made the epoch's record longer each night, for every partition.
func TestOldRewindsAreJoined(t *testing.T) {
	const nights = 400
	var r Rereads
	for night := range nights {
		r = r.WithRewind("in/0", Rewind{Epoch: uint64(10*night + 5), Offset: int64(100*night + 50)})
	}
	if n := len(r.Rewound["in/0"]); n != maxRewinds {
		t.Errorf("%d rewinds are recorded, want %d", n, maxRewinds)
	}
	for night := range nights {
		if !r.ReadAgain(Place{Split: "in/0", Offset: int64(100*night + 50)}, uint64(10*night)) {
			t.Errorf("the record that night %d has read again would count twice", night)
		}
		if night > nights-maxRewinds && r.ReadAgain(Place{Split: "in/0", Offset: int64(100*night + 49)}, uint64(10*night)) {
			t.Errorf("the record before the rewind of night %d passes for read again", night)
		}
	}
}

package committed

import "testing"

// Each rewind over deleted files added their positions to one record, which the log would refuse in the end.
func TestGivenUpInputsAreJoined(t *testing.T) {
	for _, highest := range []*int64{new(int64(1000)), nil} {
		inputs := []Input{{Source: "s", Verb: "file"}, {Source: "other", Former: true, GivenUp: true}}
		for night := range int64(400) {
			in := Input{Source: "s", Former: true, GivenUp: true, End: &night, Files: map[string][]byte{"a": nil}}
			if night == 5 {
				in.End = highest
			}
			inputs = withGivenUp(inputs, in)
		}
		if len(inputs) != 2+maxGivenUp || inputs[0].Verb != "file" || inputs[1].Source != "other" {
			t.Fatalf("the inputs are %+v", inputs)
		}
		if joined, next := inputs[2], inputs[3]; joined.End != highest || joined.Files != nil || next.Files == nil {
			t.Errorf("the oldest entries are %+v and %+v", joined, next)
		}
	}
}

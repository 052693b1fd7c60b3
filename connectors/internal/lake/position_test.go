package lake

import (
	"reflect"
	"testing"
)

func TestPositionsKeepTheirBytes(t *testing.T) {
	at := position{readers: 2, first: 300, progress: progress{row: 4, offset: 50}, name: "s3://b/k", identity: identity{version: "etag"}}
	const stored = "o\x02\xac\x02\x04\x32\x08s3://b/ketag"
	if got, err := parsePosition([]byte(stored)); got != at || err != nil || string(at.append(nil)) != stored {
		t.Errorf("read %+v and %v; wrote %q", got, err, at.append(nil))
	}
	for _, invalid := range []string{stored[:3], stored[:10], "p" + stored[1:]} {
		if _, err := parsePosition([]byte(invalid)); err == nil {
			t.Errorf("%q is accepted", invalid)
		}
	}
	for stored, m := range map[string]mark{
		"\xac\x02\x04etag": {span: span{300, 4}, identity: identity{version: "etag"}},
		"\xac\x02\x04etag\x00\x05\x06\x00\x08\x09\x02": {span{300, 4}, identity{"etag", 5, 6, 0, 8}, []span{{9, 2}}},
	} {
		if got, err := parseMarks(map[string][]byte{"k": []byte(stored)}); !reflect.DeepEqual(got["k"], m) || err != nil || string(m.bytes()) != stored {
			t.Errorf("read %+v and %v; wrote %q", got, err, m.bytes())
		}
	}
}

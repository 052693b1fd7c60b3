package lake

import "testing"

func TestPositionsKeepTheirBytes(t *testing.T) {
	at := position{readers: 2, first: 300, progress: progress{row: 4, offset: 50}, name: "s3://b/k", version: "etag"}
	const stored = "o\x02\xac\x02\x04\x32\x08s3://b/ketag"
	if got, err := parsePosition([]byte(stored)); got != at || err != nil || string(at.append(nil)) != stored {
		t.Errorf("read %+v and %v; wrote %q", got, err, at.append(nil))
	}
	for _, invalid := range []string{stored[:3], stored[:10], "p" + stored[1:]} {
		if _, err := parsePosition([]byte(invalid)); err == nil {
			t.Errorf("%q is accepted", invalid)
		}
	}
	m := mark{first: 300, rows: 4, version: "etag"}
	if got, err := parseMarks(map[string][]byte{"k": []byte("\xac\x02\x04etag")}); got["k"] != m || err != nil || string(m.bytes()) != "\xac\x02\x04etag" {
		t.Errorf("read %+v and %v; wrote %q", got, err, m.bytes())
	}
}

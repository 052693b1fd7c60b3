package wire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FuzzFrame gives any bytes to what stands between a socket and the handlers. It
// must not panic, what decodes must have been walked and the other way round, and
// decoding allocates no more than walking has said.
func FuzzFrame(f *testing.F) {
	keys := servedKeys(f)
	for _, key := range keys {
		for v := range kmsg.RequestForKey(key).MaxVersion() + 1 {
			req := kmsg.RequestForKey(key)
			req.SetVersion(v)
			f.Add(frameOf(req, 1))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := ReadPrefix(bytes.NewReader(b))
		if err != nil || p.Remaining() < 0 || !slices.Contains(keys, p.Key) {
			return
		}
		rest := b[prefixBytes:]
		if p.Remaining() > len(rest) {
			return // a connection waits for more
		}
		rest = rest[:p.Remaining()]
		if p.Version < 0 && p.Key != KeyApiVersions || p.Version > kmsg.RequestForKey(p.Key).MaxVersion() {
			return
		}
		r, err := p.Walk(rest)
		if err != nil {
			return
		}
		got := allocated(r.Cost, func() { _, err = r.Decode() })
		if got > r.Cost+1024 && !raceDetector {
			t.Errorf("%s v%d: decoding %d bytes allocated %d, %d were reserved", kmsg.NameForKey(p.Key), p.Version, len(b), got, r.Cost)
		}
		if err != nil {
			t.Errorf("%s v%d: walked but not decoded: %v", kmsg.NameForKey(p.Key), p.Version, err)
		}
	})
}

func TestResponseFrames(t *testing.T) {
	api := kmsg.NewPtrApiVersionsResponse()
	api.Version = 3
	cluster := kmsg.NewPtrDescribeClusterResponse()
	for _, resp := range []kmsg.Response{api, cluster} {
		b := appendResponse(nil, 9, resp)
		header := 8
		if resp.Key() != KeyApiVersions {
			header++ // the tags of a flexible header
		}
		again := resp.RequestKind().ResponseKind()
		if err := again.ReadFrom(b[header:]); err != nil {
			t.Errorf("%T: %v", resp, err)
		}
	}
}

// frameOf is a request as a client would send it.
func frameOf(req kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("wire")).AppendRequest(nil, req, correlation)
}

// servedKeys returns the API keys of the broker, from the golden file of its ranges.
func servedKeys(t testing.TB) (keys []int16) {
	t.Helper()
	text, err := os.ReadFile("../broker/testdata/ranges-level-1.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var key int16
		if _, err := fmt.Sscan(line, &key); err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key)
	}
	return keys
}

// kmsg cannot encode a string of more than 32767 bytes, so a request must not bring one, and a response must not panic.
func TestStringsBeyondTheProtocolsLimit(t *testing.T) {
	for size, valid := range map[int]bool{32767: true, 32768: false} {
		text := strings.Repeat("x", size)
		body := append(binary.AppendUvarint(nil, uint64(size+1)), text+"\x01\x00"...) // a name, an empty version, no tags
		if _, err := shapeOf(KeyApiVersions, 3).walk(body); (err == nil) != valid {
			t.Errorf("a request with %d bytes: %v", size, err)
		}
		resp := kmsg.NewPtrSASLAuthenticateResponse()
		resp.ErrorMessage = &text
		if frame, _ := Encode(nil, 1, resp, nil); (frame != nil) != valid {
			t.Errorf("a response with %d bytes has %d buffers", size, len(frame))
		}
	}
}

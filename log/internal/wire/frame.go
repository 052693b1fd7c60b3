// Package wire parses and encodes the frames of the Kafka protocol, on top of kmsg.
//
// A request is read in three steps, so that a server can bound its memory at each:
// ReadPrefix, Prefix.Walk (validate, and estimate the cost) and Walked.Decode. The
// package also encodes responses and inspects their error codes, for any API key.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The API keys that need special treatment outside their handlers.
const (
	KeyProduce          = 0
	KeyFetch            = 1
	KeySaslHandshake    = 17
	KeyApiVersions      = 18
	KeySaslAuthenticate = 36
)

// prefixBytes is the encoded size of a Prefix.
const prefixBytes = 4 + 8

// Prefix is the start of a request, which is the same in every version.
//
//	length i32 | key i16 | version i16 | correlation i32 | client id i16+bytes | tags (flexible) | body
//	           '------------- counted by length ------------------------------------------------'
type Prefix struct {
	Size        int // of the frame, without the length itself
	Key         int16
	Version     int16
	Correlation int32
}

// ReadPrefix reads the first twelve bytes. io.EOF means that the peer closed
// between two frames.
func ReadPrefix(r io.Reader) (Prefix, error) {
	var b [prefixBytes]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return Prefix{}, err
	}
	return Prefix{
		Size:        int(int32(binary.BigEndian.Uint32(b[:]))),
		Key:         int16(binary.BigEndian.Uint16(b[4:])),
		Version:     int16(binary.BigEndian.Uint16(b[6:])),
		Correlation: int32(binary.BigEndian.Uint32(b[8:])),
	}, nil
}

// Remaining returns the number of bytes that follow the prefix.
func (p Prefix) Remaining() int { return p.Size - (prefixBytes - 4) }

// splitHeader cuts the client id and the header's tags from what follows the
// prefix. The header's client id is an old-style nullable string in every version.
func splitHeader(rest []byte, flexible bool) (clientID string, body []byte, err error) {
	w := walker{src: rest}
	n, ok := w.stringLen(false)
	if !ok || n > len(w.src) {
		return "", nil, errors.New("malformed request header")
	}
	if n > 0 {
		clientID = string(w.src[:n])
		w.src = w.src[n:]
	}
	if flexible && !w.tagSection(0) {
		return "", nil, errors.New("malformed request header")
	}
	return clientID, w.src, nil
}

// Walked is a request whose layout is validated but which is not decoded yet.
type Walked struct {
	Prefix
	ClientID string
	body     []byte
	Weight
}

// Walk validates the bytes after the prefix and computes their Weight. The key must be one
// that kmsg knows.
func (p Prefix) Walk(rest []byte) (Walked, error) {
	kind := kmsg.RequestForKey(p.Key)
	kind.SetVersion(p.Version)
	clientID, body, err := splitHeader(rest, kind.IsFlexible())
	if err != nil {
		return Walked{}, err
	}
	weight, err := shapeOf(p.Key, p.Version).walk(body)
	return Walked{p, clientID, body, weight}, err
}

// Decode returns the request. Its byte fields alias the frame.
func (r Walked) Decode() (kmsg.Request, error) {
	req := kmsg.RequestForKey(r.Key)
	req.SetVersion(r.Version)
	if err := req.ReadFrom(r.body); err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	}
	return req, nil
}

// appendResponse appends a response's frame to dst.
//
//	length i32 | correlation i32 | tags (flexible, never ApiVersions) | body
//
// ApiVersions always gets header version 0: the client does not know our versions yet.
// It returns nil if a string is too long for the protocol.
func appendResponse(dst []byte, correlation int32, resp kmsg.Response) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(correlation))
	if resp.IsFlexible() && resp.Key() != KeyApiVersions {
		dst = append(dst, 0)
	}
	if dst = resp.AppendTo(dst); dst == nil {
		return nil
	}
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-4))
	return dst
}

// Name returns the name of the API key.
func (p Prefix) Name() string { return kmsg.NameForKey(p.Key) }

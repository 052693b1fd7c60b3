package broker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	KeyProduce     = 0
	KeyFetch       = 1
	KeyApiVersions = 18

	// prefixBytes is what is read of a frame before its body is paid for: the
	// length, then key, version and correlation id.
	prefixBytes = 4 + 8

	maxUnauthenticatedBytes = 64 << 10 // before authentication, and an ApiVersions that we cannot parse
)

// Prefix is the part of every request that never changed.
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

// readTokenPrefix reads the length of a frame that is a SASL token.
func readTokenPrefix(r io.Reader) (Prefix, error) {
	var b [4]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return Prefix{}, err
	}
	p := Prefix{Size: int(int32(binary.BigEndian.Uint32(b[:]))), Key: KeySaslAuthenticate}
	if p.Size < 0 || p.Size > maxUnauthenticatedBytes {
		return Prefix{}, fmt.Errorf("a SASL token of %d bytes is beyond the limit of %d", p.Size, maxUnauthenticatedBytes)
	}
	return p, nil
}

// Remaining is the number of bytes that follow the prefix.
func (p Prefix) Remaining() int { return p.Size - (prefixBytes - 4) }

// check refuses what is not worth reading; a stranger is who is not authenticated
// and has to be. Kafka answers an unknown key or version by closing the connection;
// only ApiVersions may be asked in a version that we do not have.
func (p Prefix) check(level int16, l *Limits, unauthenticated bool) error {
	if err := wrongProtocol(p); err != nil {
		return err
	}
	h := registered[p.Key]
	if h == nil {
		return fmt.Errorf("unknown API key %d", p.Key)
	}
	limit := l.FrameBytes
	if p.Key == KeyProduce {
		limit = l.ProduceBytes
	}
	if unauthenticated {
		limit = maxUnauthenticatedBytes
		if !allowedBeforeAuth(p.Key) {
			return errUnauthenticated(p.Key)
		}
	}
	r, ok := h.at(level)
	if !ok || p.Version < max(r.min, h.served) || p.Version > r.max {
		if p.Key != KeyApiVersions {
			return fmt.Errorf("%s version %d is not served", kmsg.NameForKey(p.Key), p.Version)
		}
		limit = maxUnauthenticatedBytes
	}
	if p.Remaining() < 0 || p.Size > limit {
		return fmt.Errorf("a %s request of %d bytes is beyond the limit of %d", kmsg.NameForKey(p.Key), p.Size, limit)
	}
	return nil
}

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

// Walked is a frame that was walked but not decoded.
type Walked struct {
	Prefix
	ClientID string
	body     []byte
	Weight
}

// Walk checks the layout of what follows the prefix, and weighs it.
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

// Decode makes the request. Its byte fields alias the frame.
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
// The response to ApiVersions always has the oldest header, because the client
// cannot know yet what we speak.
func appendResponse(dst []byte, correlation int32, resp kmsg.Response) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(correlation))
	if resp.IsFlexible() && resp.Key() != KeyApiVersions {
		dst = append(dst, 0)
	}
	dst = resp.AppendTo(dst)
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-4))
	return dst
}

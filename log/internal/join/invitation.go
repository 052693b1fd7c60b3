package join

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
)

const (
	invitationPrefix  = "mr-"
	invitationVersion = 1
)

// invitation is what a new node needs to find a cluster, recognize it and be let in. Its text
// is "mr-" and the URL-safe base64 of:
//
//	 0  version    uint8
//	 1  cluster    16 bytes
//	17  secret     16 bytes
//	33  authority  32 bytes, zero if the operator supplies the certificates
//	65  address    of the inviting node
//	-4  CRC-32     of all the above
type invitation struct {
	cluster   meta.ID
	secret    secret
	authority peer.Fingerprint
	address   string
}

type secret [16]byte

// hash returns the form in which the metadata stores s. A random secret needs no salt.
func (s secret) hash() string {
	sum := sha256.Sum256(s[:])
	return string(sum[:])
}

func (i invitation) encode() string {
	b := slices.Concat([]byte{invitationVersion}, i.cluster[:], i.secret[:], i.authority[:], []byte(i.address))
	return invitationPrefix + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

// parseInvitation ignores the white space and quotes that pasting adds. Its errors do not
// quote the text, which is secret.
func parseInvitation(text string) (invitation, error) {
	text, ok := strings.CutPrefix(strings.Trim(strings.Join(strings.Fields(text), ""), "\"'`"), invitationPrefix)
	if !ok {
		return invitation{}, errors.New(`--join needs an invitation, which starts with "mr-": get one with "millrace cluster invite"`)
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	end := len(b) - crc32.Size
	if err != nil || end <= 65 || binary.BigEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]) {
		return invitation{}, errors.New(`the invitation is cut short or mistyped: copy the whole line that "millrace cluster invite" printed`)
	}
	if b[0] != invitationVersion {
		return invitation{}, errors.New("the invitation comes from a newer version of millrace: install that version here")
	}
	return invitation{cluster: meta.ID(b[1:]), secret: secret(b[17:]), authority: peer.Fingerprint(b[33:]), address: string(b[65:end])}, nil
}

package join

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

const (
	// Dir is this package's entry in the data directory. Only the owner may enter it.
	Dir = "cluster"
	// File holds the state, as JSON in a frame of stateKind.
	File = Dir + "/member"

	stateKind = "MEMB"
)

// state is what a node must know before it can read the metadata.
type state struct {
	Key peer.Key `json:"key"`
	// Joined is false for the node that founded the cluster.
	Joined bool `json:"joined,omitempty"`
	// Cluster and NodeID are zero until the cluster has answered the join.
	Cluster meta.ID `json:"cluster,omitzero"`
	NodeID  int32   `json:"node,omitempty"`
	// Chain is as peer.Authority.Issue returns it, or nil with external certificates.
	Chain []byte `json:"chain,omitempty"`
	// CertificateKey is the key of Chain once a rotation has replaced it. Key still determines the
	// directory id.
	CertificateKey peer.Key `json:"certificate_key,omitzero"`
	// AlsoTrusted is the certificate of a second authority, during a rotation.
	AlsoTrusted []byte `json:"also_trusted,omitempty"`
	// Listen and Address are the node's listener and its advertised address.
	Listen  string `json:"listen,omitempty"`
	Address string `json:"address,omitempty"`
	// Seeds are the members' addresses at the time of the join.
	Seeds   map[int32]string `json:"seeds,omitempty"`
	Retired bool             `json:"retired,omitempty"`
}

// Verify reports whether the File in a data directory, if there is one, can be read.
func Verify(fsys vfs.FS, dataDir string) error {
	_, err := readState(fsys, dataDir)
	return err
}

// readState returns the zero state if there is no File.
func readState(fsys vfs.FS, dataDir string) (s state, err error) {
	payload, err := segment.ReadFrame(fsys, path.Join(dataDir, File), stateKind)
	if payload != nil {
		err = json.Unmarshal(payload, &s)
	}
	return s, err
}

func (s state) write(fsys vfs.FS, dataDir string) error {
	payload, err := json.Marshal(s)
	if err == nil {
		err = vfs.MkdirAll(fsys, path.Join(dataDir, Dir))
	}
	if err == nil {
		err = segment.WriteFrame(fsys, path.Join(dataDir, File), stateKind, payload)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path.Join(dataDir, File), err)
	}
	return nil
}

// directoryOf derives a joining node's directory id, a UUID, from its key. A used invitation
// works again for the same directory, and so only for the holder of that key.
func directoryOf(key ed25519.PublicKey) meta.ID {
	sum := sha256.Sum256(key)
	id := meta.ID(sum[:])
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id
}

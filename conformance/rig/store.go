//go:build unix

package rig

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/millrace/millrace/conformance/install"
)

// Every Store has this key and this bucket.
const (
	AccessKey = "testkey"
	SecretKey = "testsecret"
	Region    = "us-east-1"
	Bucket    = "lake"
)

// Stores starts each kind of Store, by its name.
var Stores = map[string]func(testing.TB) *Store{"minio": StartMinIO, "seaweedfs": StartSeaweedFS}

// Every program that a test starts gets the stores' key, and none of the developer's.
func init() {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": AccessKey, "AWS_SECRET_ACCESS_KEY": SecretKey, "AWS_REGION": Region,
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull} {
		os.Setenv(name, value)
	}
}

// Store is a server of S3's protocol, without TLS.
type Store struct {
	*Process
	Address string
	Catalog string // the address of SeaweedFS's Iceberg catalog
	Client  *minio.Client
}

// StartMinIO starts MinIO, and waits until it takes writes.
func StartMinIO(t testing.TB) *Store {
	t.Helper()
	program := filepath.Join(install.Conda(t, "minio-server"), "bin", "minio")
	s := &Store{Address: "127.0.0.1:" + FreePort(t)}
	s.start(t, t.TempDir(), program, "server", "data", "--address", s.Address)
	return s
}

// StartSeaweedFS starts SeaweedFS, and waits until it takes writes.
func StartSeaweedFS(t testing.TB) *Store {
	t.Helper()
	return startSeaweedFS(t)
}

// StartSeaweedCatalog is StartSeaweedFS with the policy without which its Iceberg catalog accepts a wrong signature.
func StartSeaweedCatalog(t testing.TB) *Store {
	t.Helper()
	s := startSeaweedFS(t, "-s3.iam.config="+WriteFile(t, "iam.json", `{"policy": {"defaultEffect": "Deny"}}`))
	AwaitPort(t, s.Catalog)
	return s
}

func startSeaweedFS(t testing.TB, flags ...string) *Store {
	t.Helper()
	program := filepath.Join(install.Conda(t, "seaweedfs"), "bin", "weed")
	dir, port, catalog := t.TempDir(), FreePort(t), FreePort(t)
	args := []string{"server", "-dir=" + dir, "-ip=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=100",
		"-volume.minFreeSpace=0", "-volume.preStopSeconds=0", "-s3", "-s3.port=" + port, "-s3.port.iceberg=" + catalog}
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc"} {
		args = append(args, "-"+flag+"="+FreePort(t))
	}
	s := &Store{Address: "127.0.0.1:" + port, Catalog: "127.0.0.1:" + catalog}
	s.start(t, dir, program, append(args, flags...)...)
	return s
}

// Endpoint returns the store's URL.
func (s *Store) Endpoint() string { return "http://" + s.Address }

// Restart kills the server if it runs, starts it on the same data, and waits until it takes writes.
func (s *Store) Restart() {
	s.t.Helper()
	s.Kill()
	s.Start()
	s.CreateBucket(Bucket)
}

// CreateBucket creates a bucket unless it exists, and waits until it has taken the object "_ready".
func (s *Store) CreateBucket(name string) {
	s.t.Helper()
	Until(s.t, func() error {
		ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
		defer cancel()
		exists, err := s.Client.BucketExists(ctx, name)
		if err == nil && !exists {
			err = s.Client.MakeBucket(ctx, name, minio.MakeBucketOptions{})
		}
		if text := strings.NewReader("it takes writes"); err == nil {
			_, err = s.Client.PutObject(ctx, name, "_ready", text, text.Size(), minio.PutObjectOptions{})
		}
		return err
	})
}

// Keys returns the keys in Bucket that have a prefix.
func (s *Store) Keys(prefix string) (keys []string, err error) {
	for object := range s.Client.ListObjectsIter(s.t.Context(), Bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if object.Err != nil {
			return nil, object.Err
		}
		keys = append(keys, object.Key)
	}
	return keys, nil
}

func (s *Store) start(t testing.TB, dir, program string, args ...string) {
	t.Helper()
	var err error
	if s.Client, err = minio.New(s.Address, &minio.Options{Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: Region, MaxRetries: 1}); err != nil {
		t.Fatal(err)
	}
	s.Process = Start(t, filepath.Base(program), func() *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir, "MINIO_ROOT_USER="+AccessKey, "MINIO_ROOT_PASSWORD="+SecretKey,
			"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off")
		return cmd
	})
	s.CreateBucket(Bucket)
}

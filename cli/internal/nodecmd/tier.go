package nodecmd

import (
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/storage/dirstore"
	"github.com/millrace/millrace/internal/storage/objectstore"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log"
)

// maxTierPathBytes leaves half of S3's longest key to the objects' own names.
const maxTierPathBytes = 512

var tierWording = objectstore.Wording{
	Credentials: "--tier-credentials ",
	Region:      "AWS_REGION=",
	Addressing:  "--tier-addressing ",
	Encryption:  "--tier-encryption ",
	KMSKey:      "--tier-kms-key ",
	NoKeys:      "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or pass --tier-credentials role on AWS, or --tier-credentials none for a store without logins",
	Untrusted:   "use the certificate's name in AWS_ENDPOINT_URL, and add its authority to the system's, or on Linux name it in SSL_CERT_FILE",
	TooLarge:    "raise the store's limit on the size of an object to 256 MiB",
	Unreachable: "check the store, the network and AWS_ENDPOINT_URL",
}

// TierFlags names the store of tiered topics.
type TierFlags struct {
	// Store is set before the command runs, and nil without --tier.
	Store log.TierStore

	location, credentials, addressing string
	encryption                        objectstore.Encryption
}

// AddForReading adds the flags to a command that opens a stopped node's directory.
func (f *TierFlags) AddForReading(c *cobra.Command) {
	f.add(c, "with --data: the node's --tier, to read the old records of tiered topics")
}

func (f *TierFlags) addForWriting(c *cobra.Command, usage string) {
	f.add(c, usage)
	c.Flags().StringVar(&f.encryption.Method, "tier-encryption", "", "for a --tier on S3: ask to encrypt new objects with AES256, aws:kms or aws:kms:dsse")
	c.Flags().StringVar(&f.encryption.KMSKey, "tier-kms-key", "", "for a --tier on S3: the ARN of the KMS key for new objects")
}

func (f *TierFlags) add(c *cobra.Command, usage string) {
	c.Flags().StringVar(&f.location, "tier", "", usage)
	c.Flags().StringVar(&f.credentials, "tier-credentials", objectstore.FromKeys,
		"for a --tier on S3: keys (from AWS_* variables or ~/.aws), role (of the instance, container or service account) or none")
	c.Flags().StringVar(&f.addressing, "tier-addressing", "", "for a --tier on S3: virtual (the bucket is in the host name), path or auto")
	term.CheckFirst(c, f.resolve)
	term.OneOf(c, "tier-credentials", &f.credentials, objectstore.FromKeys, objectstore.FromRole, objectstore.Anonymous)
}

// resolve sets Store. It checks only how the flags are written: a store that fails must not keep a node from serving.
func (f *TierFlags) resolve(c *cobra.Command) (err error) {
	given := c.Flags().Changed
	isURL := strings.Contains(f.location, "://") || strings.HasPrefix(f.location, "s3:")
	for _, flag := range []string{"tier-credentials", "tier-addressing", "tier-encryption", "tier-kms-key"} {
		if given(flag) && !isURL {
			return term.Usagef("--%s needs --tier s3://BUCKET/PATH", flag)
		}
	}
	switch {
	case given("tier-read-only") && !given("tier"):
		return term.Usagef("--tier-read-only needs --tier")
	case !given("tier"):
	case f.location == "":
		return term.Usagef("--tier is empty: write s3://BUCKET/PATH or a directory")
	case given("brokers") || given("profile"):
		return term.Usagef("--tier is for the built-in log, and brokers read their tier themselves: leave it out")
	case c.Flags().Lookup("data") != nil && !given("data"):
		return term.Usagef("--tier needs --data: the tier can be read only with the metadata in that directory")
	case isURL:
		f.Store, err = f.inBucket()
	default:
		f.location, err = filepath.Abs(f.location)
		f.Store = dirstore.New(vfs.OS(), f.location)
	}
	return err
}

// inBucket quotes neither the URL nor the endpoint, since a wrong one may hold a secret.
func (f *TierFlags) inBucket() (log.TierStore, error) {
	bucket, path, ok := objectstore.ParseURL(f.location)
	if !ok {
		return nil, term.Usagef("--tier must be s3://BUCKET/PATH or a directory; a server's address belongs in AWS_ENDPOINT_URL, and keys in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	if folder := strings.TrimSuffix(path, "/"); path != "" && (!fs.ValidPath(folder) || folder == "." || strings.ContainsAny(folder, "*?") || len(folder) > maxTierPathBytes) {
		return nil, term.Usagef("--tier must name a folder in at most %d bytes, without ?, *, //, . or ..", maxTierPathBytes)
	}
	variable, endpoint := objectstore.EndpointVariable()
	if _, err := objectstore.ParseEndpoint(endpoint); err != nil {
		return nil, term.Usagef("%s: the %v", variable, err)
	}
	if styles := objectstore.AddressingStyles; f.addressing != "" && !slices.Contains(styles, f.addressing) {
		return nil, term.Usagef("--tier-addressing %q: use %s", f.addressing, strings.Join(styles, ", "))
	}
	if methods := objectstore.EncryptionMethods; f.encryption.Method != "" && !slices.Contains(methods, f.encryption.Method) {
		return nil, term.Usagef("--tier-encryption %q: use %s", f.encryption.Method, strings.Join(methods, ", "))
	}
	if err := f.encryption.CheckKey(); err != nil {
		return nil, term.Usagef("--tier-kms-key %v", err)
	}
	return objectstore.NewFolder(bucket, path, objectstore.Access{Credentials: f.credentials, Addressing: f.addressing, Encryption: f.encryption, Wording: tierWording}), nil
}

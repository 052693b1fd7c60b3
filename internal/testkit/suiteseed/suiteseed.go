// Package suiteseed gives the public test suites, connectortest and operatortest, their default seeds.
//
// In a user's tests they are random. In this module's they follow the rule of package testseed,
// which the suites cannot import: it would add its flags to every user's tests.
package suiteseed

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"sync"
	"testing"
)

// Get returns a seed other than 0. A fixed one depends on the test's name and on the variant,
// which tells the cases of one test apart.
func Get(t testing.TB, variant int) uint64 {
	if !inThisModule() || os.Getenv("TEST_EXPLORE") != "" {
		return max(1, rand.Uint64())
	}
	return 1 + uint64(crc32.ChecksumIEEE(fmt.Append(nil, t.Name(), " ", variant)))
}

var inThisModule = sync.OnceValue(func() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && info.Main.Path == "github.com/millrace/millrace"
})

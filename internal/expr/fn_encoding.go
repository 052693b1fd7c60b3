package expr

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	stdhash "hash"
	"strings"

	"github.com/millrace/millrace/internal/text/scalar"
)

func init() { addBuiltins(encodingFunctions) }

var encodingFunctions = []builtin{
	{
		Function: Function{Name: "sha256", Category: "encoding", Doc: "The SHA-256 digest in hexadecimal. To hide values that can be guessed, such as addresses, use `hmac`.",
			Examples: []Example{{`substr(sha256("abc"), 0, 16)`, `"ba7816bf8f01cfea"`}}},
		overloads: orBytes(0, overload{params: []param{p("s", kString)}, result: typ{kind: kString}, cost: costHeavy, fn: digest(sha256.New)}),
	},
	{
		Function: Function{Name: "md5", Category: "encoding", Doc: "The MD5 digest in hexadecimal, for systems that expect it. It is not secure.",
			Examples: []Example{{`md5("abc")`, `"900150983cd24fb0d6963f7d28e17f72"`}}},
		overloads: orBytes(0, overload{params: []param{p("s", kString)}, result: typ{kind: kString}, cost: costHeavy, fn: digest(md5.New)}),
	},
	{
		Function: Function{Name: "hmac", Category: "encoding", Signatures: []string{"hmac(s string, key string constant[, hash string constant]) string"},
			Doc: "The HMAC in hexadecimal, with `sha256` or else the `hash` `sha512`, `sha1` or `md5`. `s` and `key` can also be bytes. " +
				"Take the key from the environment, as in `hmac(email, \"${KEY}\")`: messages, `explain` and stored state then do not show it.",
			Examples: []Example{{`hmac("what do ya want for nothing?", "Jefe", "md5")`, `"750c783e6ab0b503eaa86e310a5db738"`}}},
		overloads: orBytes(0, orBytes(1,
			overload{params: []param{p("s", kString), fixed("key", kString)}, result: typ{kind: kString}, cost: costHeavy, bind: bindHMAC},
			overload{params: []param{p("s", kString), fixed("key", kString), fixed("hash", kString)}, result: typ{kind: kString}, cost: costHeavy, bind: bindHMAC})...),
	},
	{
		Function: Function{Name: "uuid", Category: "encoding",
			Doc:      "The UUID of a name (version 5): equal names give equal UUIDs, also in a rerun. `namespace` is a UUID, by default that for URLs.",
			Examples: []Example{{`uuid("order/42")`, `"198126a0-ac54-566d-89d8-9d3856705211"`}, {`uuid("www.example.com", "6ba7b810-9dad-11d1-80b4-00c04fd430c8")`, `"2ed6657d-e927-568b-95e1-2665a8aea6a2"`}}},
		overloads: []overload{
			{params: []param{p("name", kString)}, result: typ{kind: kString}, cost: costHeavy, bind: bindUUID},
			{params: []param{p("name", kString), fixed("namespace", kString)}, result: typ{kind: kString}, cost: costHeavy, bind: bindUUID},
		},
	},
	{
		Function: Function{Name: "base64", Category: "encoding", Doc: "Encodes in standard Base64, with padding.", Errors: "a result longer than 1 MiB",
			Examples: []Example{{`base64("foob")`, `"Zm9vYg=="`}}},
		overloads: orBytes(0, overload{params: []param{p("s", kString)}, result: typ{kind: kString}, fails: true, fn: text1[string](toBase64)}),
	},
	{
		Function: Function{Name: "from_base64", Category: "encoding", Doc: "Decodes Base64 in the standard or the URL alphabet, with or without padding.", Errors: "anything else",
			Examples: []Example{{`string(from_base64("Zm9vYg=="))`, `"foob"`}}},
		overloads: []overload{{params: []param{p("s", kString)}, result: typ{kind: kBytes}, fails: true, fn: text1[string](fromBase64)}},
	},
	{
		Function: Function{Name: "hex", Category: "encoding", Doc: "Two hexadecimal digits for each byte. For a number write `format(\"%x\", n)`.", Errors: "a result longer than 1 MiB",
			Examples: []Example{{`hex("é")`, `"c3a9"`}}},
		overloads: orBytes(0, overload{params: []param{p("s", kString)}, result: typ{kind: kString}, fails: true, fn: text1[string](toHex)}),
	},
	{
		Function: Function{Name: "from_hex", Category: "encoding", Doc: "Decodes pairs of hexadecimal digits, in any case.", Errors: "anything else",
			Examples: []Example{{`string(from_hex("C3A9"))`, `"é"`}}},
		overloads: []overload{{params: []param{p("s", kString)}, result: typ{kind: kBytes}, fails: true, fn: text1[string](fromHex)}},
	},
}

// orBytes adds to each overload the one that takes bytes as argument i.
func orBytes(i int, overloads ...overload) []overload {
	for _, o := range overloads {
		o.params = append([]param(nil), o.params...)
		o.params[i].kind = kBytes
		overloads = append(overloads, o)
	}
	return overloads
}

// hashed returns a kernel that writes the hash of prefix and its argument with write.
func hashed(newHash func() stdhash.Hash, prefix []byte, write func(dst, sum []byte) []byte) kernel {
	return perEval(func(*Eval) kernel {
		h := newHash()
		sum := make([]byte, 0, h.Size())
		return text1[string](func(dst []byte, s string) ([]byte, error) {
			h.Reset()
			h.Write(prefix)
			h.Write(scalar.Text(s))
			return write(dst, h.Sum(sum)), nil
		})
	})
}

func digest(newHash func() stdhash.Hash) kernel { return hashed(newHash, nil, hex.AppendEncode) }

var hashes = map[string]func() stdhash.Hash{"sha256": sha256.New, "sha512": sha512.New, "sha1": sha1.New, "md5": md5.New}

func bindHMAC(consts []value) (kernel, *argError) {
	key, newHash := []byte(consts[1].s), sha256.New
	if len(consts) == 3 {
		newHash = hashes[consts[2].s]
	}
	switch {
	case newHash == nil: // not quoted, since it may be the key in the wrong place
		return nil, &argError{2, "unknown hash", `hashes are "sha256", "sha512", "sha1" and "md5"`}
	case len(key) == 0:
		return nil, &argError{1, "the key is empty", "if it comes from an environment variable, set that"}
	}
	return digest(func() stdhash.Hash { return hmac.New(newHash, key) }), nil
}

// urlNamespace is from RFC 9562.
const urlNamespace = "6ba7b811-9dad-11d1-80b4-00c04fd430c8"

func bindUUID(consts []value) (kernel, *argError) {
	text := urlNamespace
	if len(consts) == 2 {
		text = consts[1].s
	}
	namespace, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(namespace) != 16 {
		return nil, &argError{1, "the namespace is not a UUID", `make one from a name: uuid(id, uuid("orders"))`}
	}
	return hashed(sha1.New, namespace, appendUUID), nil
}

func appendUUID(dst, sum []byte) []byte {
	sum[6], sum[8] = sum[6]&0x0f|0x50, sum[8]&0x3f|0x80 // version and variant
	for _, n := range [...]int{4, 2, 2, 2} {
		dst, sum = append(hex.AppendEncode(dst, sum[:n]), '-'), sum[n:]
	}
	return hex.AppendEncode(dst, sum[:6])
}

// These do not quote their argument, which may be a key.
var (
	errNotBase64 = failedIn("from_base64", "the text is not Base64")
	errNotHex    = failedIn("from_hex", "the text is not pairs of hexadecimal digits")
)

func toBase64(dst []byte, s string) ([]byte, error) {
	if base64.StdEncoding.EncodedLen(len(s)) > MaxValueBytes {
		return nil, errTooLong
	}
	return base64.StdEncoding.AppendEncode(dst, scalar.Text(s)), nil
}

func fromBase64(dst []byte, s string) ([]byte, error) {
	encoding := base64.RawStdEncoding
	if strings.ContainsAny(s, "-_") {
		encoding = base64.RawURLEncoding
	}
	dst, err := encoding.AppendDecode(dst, scalar.Text(strings.TrimRight(s, "=\r\n")))
	if err != nil {
		return nil, errNotBase64
	}
	return dst, nil
}

func toHex(dst []byte, s string) ([]byte, error) {
	if 2*len(s) > MaxValueBytes {
		return nil, errTooLong
	}
	return hex.AppendEncode(dst, scalar.Text(s)), nil
}

func fromHex(dst []byte, s string) ([]byte, error) {
	dst, err := hex.AppendDecode(dst, scalar.Text(s))
	if err != nil {
		return nil, errNotHex
	}
	return dst, nil
}

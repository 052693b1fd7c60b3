package sasl

import (
	"crypto/hmac"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// users is a Lookup over a map, for all users' SCRAM-SHA-256 and -512 alike.
func users(t testing.TB, passwords map[string]string) Lookup {
	t.Helper()
	type key struct {
		user string
		m    Mechanism
	}
	all := map[key]Credential{}
	for user, password := range passwords {
		for _, m := range []Mechanism{ScramSHA256, ScramSHA512} {
			c, err := NewCredential(m, password, MinIterations)
			if err != nil {
				t.Fatal(err)
			}
			all[key{user, m}] = c
		}
	}
	return func(user string, m Mechanism) (Credential, bool) {
		c, ok := all[key{user, m}]
		return c, ok
	}
}

// scramClient is a client as RFC 5802 has it, written against the RFC and not
// against the server.
type scramClient struct {
	m              Mechanism
	user, password string
	gs2            string
	final          func(nonce string) string // what it sends as nonce; nil is what it should
}

// run speaks to the server and returns how the exchange ended.
func (c scramClient) run(t *testing.T, s *Server) (*Exchange, error) {
	t.Helper()
	e := s.Begin(c.m)
	gs2 := c.gs2
	if gs2 == "" {
		gs2 = "n,,"
	}
	bare := "n=" + strings.NewReplacer("=", "=3D", ",", "=2C").Replace(c.user) + ",r=clientnonce"
	challenge, err := e.Step(t.Context(), []byte(gs2+bare))
	if err != nil {
		return e, err
	}
	var nonce, salt64 string
	var iterations int
	if _, err := fmt.Sscanf(strings.ReplaceAll(string(challenge), ",", " "), "r=%s s=%s i=%d", &nonce, &salt64, &iterations); err != nil {
		t.Fatalf("challenge %q: %v", challenge, err)
	}
	salt, err := base64.StdEncoding.DecodeString(salt64)
	if err != nil {
		t.Fatal(err)
	}
	if c.final != nil {
		nonce = c.final(nonce)
	}
	salted, err := hi(c.m, c.password, salt, iterations)
	if err != nil {
		t.Fatal(err)
	}
	clientKey := c.m.hmac(salted, "Client Key")
	h := c.m.hash()()
	h.Write(clientKey)
	withoutProof := "c=" + base64.StdEncoding.EncodeToString([]byte(gs2)) + ",r=" + nonce
	message := bare + "," + string(challenge) + "," + withoutProof
	proof := c.m.hmac(h.Sum(nil), message)
	for i := range proof {
		proof[i] ^= clientKey[i]
	}
	last, err := e.Step(t.Context(), []byte(withoutProof+",p="+base64.StdEncoding.EncodeToString(proof)))
	if err != nil {
		return e, err
	}
	signature, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(string(last), "v="))
	if err != nil || !hmac.Equal(signature, c.m.hmac(c.m.hmac(salted, "Server Key"), message)) {
		t.Errorf("the server does not prove that it knows the user: %q, %v", last, err)
	}
	return e, nil
}

// TestScramVector is the example of RFC 7677, section 3, byte for byte.
func TestScramVector(t *testing.T) {
	salt, _ := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	salted, err := hi(ScramSHA256, "pencil", salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	c, err := FromSalted(ScramSHA256, salted, salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	s := NewServer(func(user string, m Mechanism) (Credential, bool) { return c, user == "user" }, []byte("secret"))
	s.nonce = func() string { return "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0" }
	e := s.Begin(ScramSHA256)
	for _, step := range [][2]string{
		{"n,,n=user,r=rOprNGfwEbeRWgbNEkqO", "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"},
		{"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
			"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="},
	} {
		got, err := e.Step(t.Context(), []byte(step[0]))
		if err != nil || string(got) != step[1] {
			t.Fatalf("%s\nis answered %s, %v\nand not     %s", step[0], got, err, step[1])
		}
	}
	if !e.Done() || e.User() != "user" {
		t.Errorf("done %v, user %q", e.Done(), e.User())
	}
}

func TestScram(t *testing.T) {
	s := NewServer(users(t, map[string]string{"alice": "wonder land", "o,e=x": "pässword"}), []byte("secret"))
	for _, m := range []Mechanism{ScramSHA256, ScramSHA512} {
		for _, c := range []scramClient{
			{user: "alice", password: "wonder land"},
			{user: "alice", password: "wonder land", gs2: "y,,"},
			{user: "alice", password: "wonder land", gs2: "n,a=alice,"},
			{user: "o,e=x", password: "pässword"},
		} {
			c.m = m
			if e, err := c.run(t, s); err != nil || !e.Done() || e.User() != c.user || e.Mechanism() != m {
				t.Errorf("%+v: done %v as %q, %v", c, e.Done(), e.User(), err)
			}
		}
		for _, c := range []scramClient{
			{user: "alice", password: "wonderland"},
			{user: "bob", password: "wonder land"},
			{user: "alice", password: "wonder land", gs2: "n,a=bob,"},
			{user: "alice", password: "wonder land", final: func(string) string { return "clientnonce" }},
			{user: "alice", password: "wonder land", final: func(n string) string { return n + "x" }},
		} {
			c.m = m
			if _, err := c.run(t, s); !errors.Is(err, ErrInvalidCredentials) {
				t.Errorf("%+v: %v", c, err)
			}
		}
	}
}

// TestScramTakesADoubledNonce: librdkafka up to 2.6.0, which Debian's kcat has,
// sends its own nonce twice in the last message. A server that compares the whole
// nonce locks all of these clients out.
func TestScramTakesADoubledNonce(t *testing.T) {
	s := NewServer(users(t, map[string]string{"alice": "secret"}), []byte("x"))
	c := scramClient{m: ScramSHA512, user: "alice", password: "secret", final: func(n string) string { return "clientnonce" + n }}
	if _, err := c.run(t, s); err != nil {
		t.Error(err)
	}
}

// TestUnknownUsersLookLikeOthers: the salt and the iterations of a user that does
// not exist are there, stay the same, and are told apart from nobody's.
func TestUnknownUsersLookLikeOthers(t *testing.T) {
	challenge := func(s *Server, user string, m Mechanism) string {
		c, err := s.Begin(m).Step(t.Context(), []byte("n,,n="+user+",r=abc"))
		if err != nil {
			t.Fatal(err)
		}
		_, salted, _ := strings.Cut(string(c), ",")
		return salted
	}
	none := users(t, nil)
	s := NewServer(none, []byte("one"))
	if a, b := challenge(s, "bob", ScramSHA256), challenge(NewServer(none, []byte("one")), "bob", ScramSHA256); a != b {
		t.Errorf("the same user gets %s, then %s", a, b)
	}
	for _, other := range []string{challenge(s, "eve", ScramSHA256), challenge(s, "bob", ScramSHA512), challenge(NewServer(none, []byte("two")), "bob", ScramSHA256)} {
		if other == challenge(s, "bob", ScramSHA256) {
			t.Errorf("%s is the salt of two", other)
		}
	}
	real, err := NewCredential(ScramSHA256, "secret", 0)
	if err != nil {
		t.Fatal(err)
	}
	known := NewServer(func(string, Mechanism) (Credential, bool) { return real, true }, []byte("one"))
	if a, b := challenge(known, "alice", ScramSHA256), challenge(s, "bob", ScramSHA256); len(a) != len(b) || a[len(a)-7:] != b[len(b)-7:] {
		t.Errorf("a user looks like %s, nobody like %s", a, b)
	}
}

func TestScramMalformed(t *testing.T) {
	s := NewServer(users(t, map[string]string{"alice": "secret"}), []byte("x"))
	for _, first := range []string{"", ",", ",,", "n,,", "n,,n=alice", "n,,n=alice,", "n,,n=alice,r=", "n,,n=,r=abc", "n,,m=x,n=alice,r=abc",
		"p=tls-unique,,n=alice,r=abc", "x,,n=alice,r=abc", "n,b=bob,n=alice,r=abc", "n,,n=al=ice,r=abc", "n,,n=alice=,r=abc", "n,,n=\xff,r=abc",
		"n,,n=alice,r=abc,tokenauth=true"} {
		if _, err := s.Begin(ScramSHA256).Step(t.Context(), []byte(first)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%q: %v", first, err)
		}
	}
	for _, last := range []string{"", "c=biws", "c=biws,r=abc", ",p=", "c=!,r=abc,p=", "c=biws,x=abc,p=", "c=biws,r=abc,p=!", "c=eHg=,r=abc,p="} {
		e := s.Begin(ScramSHA256)
		if _, err := e.Step(t.Context(), []byte("n,,n=alice,r=abc")); err != nil {
			t.Fatal(err)
		}
		if _, err := e.Step(t.Context(), []byte(last)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%q: %v", last, err)
		}
		if _, err := e.Step(t.Context(), nil); !errors.Is(err, ErrMalformed) {
			t.Errorf("a third step: %v", err)
		}
	}
}

// FuzzExchange sends any two tokens with any mechanism: nobody gets in, nothing
// panics, and no answer is much longer than what was sent.
func FuzzExchange(f *testing.F) {
	f.Add(int8(1), []byte("n,,n=alice,r=abc"), []byte("c=biws,r=abc,p=AAAA"))
	f.Add(int8(2), []byte("y,a=bob,n=a=2Cb,r=abc,x=y"), []byte("c=biws,r=abc,x=y,p="))
	f.Add(int8(100), []byte("\x00alice\x00secret"), []byte{})
	s := NewServer(func(string, Mechanism) (Credential, bool) { return Credential{}, false }, []byte("x"))
	s.deriving = newFairSemaphore(0) // PLAIN waits forever here: deriving keys would be all that is fuzzed
	f.Fuzz(func(t *testing.T, m int8, first, second []byte) {
		ctx, cancel := canceled(t)
		defer cancel()
		mechanisms := Mechanisms()
		e := s.Begin(mechanisms[int(uint8(m))%len(mechanisms)])
		for _, token := range [][]byte{first, second} {
			challenge, err := e.Step(ctx, token)
			if err == nil && e.Done() {
				t.Fatalf("%q, %q: %q is in", first, second, e.User())
			}
			if len(challenge) > len(token)+200 {
				t.Fatalf("%d bytes are answered with %d", len(token), len(challenge))
			}
			if err != nil {
				return
			}
		}
	})
}

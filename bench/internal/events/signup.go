package events

import "strconv"

// SignupColumns declares the twenty fields of a Signup that follow its email.
const SignupColumns = `id: int64, account: int64, age: int64, visits: int64, referrer: int64, score: int64, seats: int64, created: int64,
    name: string, city: string, street: string, phone: string, campaign: string, device: string, session: string, plan: string,
    verified: bool, newsletter: bool, trial: bool, mobile: bool`

// Signup appends a flat record of about 400 bytes: an email and twenty other fields.
func Signup(b []byte, i int) []byte {
	d := diceOf(i)
	b = strconv.AppendInt(append(b, `{"email":"user`...), int64(i), 10)
	b = append(b, `@example.org"`...)
	key := func(name string) []byte { return append(append(append(b, `,"`...), name...), `":`...) }
	for _, name := range []string{"id", "account", "age", "visits", "referrer", "score", "seats", "created"} {
		b = strconv.AppendInt(key(name), int64(d.roll(100_000)), 10)
	}
	for _, name := range []string{"name", "city", "street", "phone", "campaign", "device", "session", "plan"} {
		b = append(append(key(name), '"'), name...)
		b = append(strconv.AppendInt(b, int64(d.roll(1_000_000)), 10), '"')
	}
	for _, name := range []string{"verified", "newsletter", "trial", "mobile"} {
		b = strconv.AppendBool(key(name), d.roll(2) == 0)
	}
	return append(b, '}')
}

pipeline: accounts
options: {workers: 2}

sources:
  bookings: {app: {}, schema: {account: string, cents: int64, at: timestamp}}

operators:
  accounts: {from: bookings, book: {by: [account], expire: never}}

sinks:
  overdrafts: {from: accounts, topic: overdrafts, key: account}

tests:
  - name: a withdrawal beyond the balance is an overdraft
    steps:
      - in: {bookings: [{account: ann, cents: 700, at: "2026-01-31T09:00:00Z"}]}
      - crash: before_commit
      - in: {bookings: [{account: ann, cents: -742, at: "2026-01-31T10:00:00Z"}]}
      - expect: {overdrafts: [{account: ann, balance: -42}]}

# A changefeed of MariaDB, with a join by commit and a sink that sees only whole transactions.
# The release was killed within the long transaction of changefeed.sql.
pipeline: changefeed
options: {state_partitions: 2, checkpoint: 10m}
sources:
  accounts: {mysql: {url: "${BANK_URL}", table: accounts}, schema: {account: int64, balance: int64}, table: account}
  entries: {mysql: {url: "${BANK_URL}", table: entries}, schema: {account: int64, amount: int64}}
operators:
  booked: {from: {left: entries, right: accounts}, join: {on: account}}
  sums: {from: booked, aggregate: {by: account, compute: {entries: count(), amount: sum(amount), seen: sum(balance)}}}
  report: {from: {left: accounts, right: sums}, join: {on: account}}
sinks:
  out: {from: report, mysql: {url: "${REPORT_URL}", table: report, create: true, batch: {every: 50ms}}}

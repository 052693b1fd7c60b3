$use: lib/bill.yaml
$with: {TENANT: oak, CENTS: 2}

$use: lib/bill.yaml
$with: {TENANT: elm, CENTS: 5}

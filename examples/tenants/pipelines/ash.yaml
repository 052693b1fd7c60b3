$use: lib/bill.yaml
$with: {TENANT: ash, CENTS: 3}

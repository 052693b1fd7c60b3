// Command tenants is Millrace with the operator allowance, which bills and watches the usage of tenants.
package main

import "github.com/millrace/millrace"

func main() { millrace.Main() }

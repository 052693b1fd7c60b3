// Command checkout is Millrace with the operator settle, which matches orders with their payments.
package main

import "github.com/millrace/millrace"

func main() {
	millrace.Main()
}

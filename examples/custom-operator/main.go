// Command custom-operator is Millrace with two more operators, jumps and ewma: the whole command
// line, with both known to lint, explain, run and the documentation.
package main

import "github.com/millrace/millrace"

func main() { millrace.Main() }

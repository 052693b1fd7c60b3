// Command starter is Millrace with this module's operator. It has every command of millrace:
//
//	go run . run pipeline.yaml
//	go run . list silent
//	go test
package main

import "github.com/millrace/millrace"

func main() { millrace.Main() }

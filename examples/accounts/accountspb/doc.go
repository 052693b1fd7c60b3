// Package accountspb has the messages of accounts.proto, as protoc-gen-go writes them.
package accountspb

//go:generate go run ../generate.go

//go:build ignore

// This program does what `protoc --go_out=. --go_opt=paths=source_relative accounts.proto` does, and needs only Go.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/pluginpb"
)

const source = "accounts.proto"

func main() {
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{}), SourceInfoMode: protocompile.SourceInfoStandard}
	files, err := compiler.Compile(context.Background(), "google/protobuf/timestamp.proto", source)
	must(err)
	request := &pluginpb.CodeGeneratorRequest{FileToGenerate: []string{source}, Parameter: new("paths=source_relative")}
	for _, f := range files {
		request.ProtoFile = append(request.ProtoFile, protodesc.ToFileDescriptorProto(f))
	}
	input, err := proto.Marshal(request)
	must(err)

	plugin := exec.Command("go", "run", "google.golang.org/protobuf/cmd/protoc-gen-go")
	plugin.Stdin, plugin.Stderr = bytes.NewReader(input), os.Stderr
	output, err := plugin.Output()
	must(err)
	var response pluginpb.CodeGeneratorResponse
	must(proto.Unmarshal(output, &response))
	if response.Error != nil {
		must(errors.New(response.GetError()))
	}
	for _, f := range response.File {
		must(os.WriteFile(f.GetName(), []byte(f.GetContent()), 0o644))
	}
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

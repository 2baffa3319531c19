// This program replaces protoc for generate.sh. It compiles one file, runs one plugin and prints the result.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/pluginpb"
)

func main() {
	name, plugin := os.Args[1], exec.Command(os.Args[2])
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{})}
	file := must(compiler.Compile(context.Background(), name))[0]
	req := &pluginpb.CodeGeneratorRequest{FileToGenerate: []string{name}}
	for i := range file.Imports().Len() {
		req.ProtoFile = append(req.ProtoFile, protodesc.ToFileDescriptorProto(file.Imports().Get(i)))
	}
	req.ProtoFile = append(req.ProtoFile, protodesc.ToFileDescriptorProto(file))
	plugin.Stdin, plugin.Stderr = bytes.NewReader(must(proto.Marshal(req))), os.Stderr
	var resp pluginpb.CodeGeneratorResponse
	if err := proto.Unmarshal(must(plugin.Output()), &resp); err != nil || len(resp.File) != 1 {
		log.Fatalln(err, resp.GetError())
	}
	fmt.Print(resp.File[0].GetContent())
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

#!/bin/bash
# Generates the stubs from messaging.proto. It needs only Go. The tools are built in a temporary module.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# The protobuf runtime also refuses two files with one path, so the path names this project.
mkdir rocketstore
cp "$here/messaging.proto" rocketstore/
cp "$here/testdata/protoc.go" .
go mod init generate
go get github.com/bufbuild/protocompile@v0.14.1 google.golang.org/protobuf@v1.36.12 google.golang.org/grpc/cmd/protoc-gen-go-grpc@v1.6.2
go build -o . . google.golang.org/protobuf/cmd/protoc-gen-go google.golang.org/grpc/cmd/protoc-gen-go-grpc

./generate rocketstore/messaging.proto ./protoc-gen-go >messaging.pb.go
./generate rocketstore/messaging.proto ./protoc-gen-go-grpc |
	sed 's/rocketstore\.messaging\.MessagingService/apache.rocketmq.v2.MessagingService/' >messaging_grpc.pb.go
cp ./*.pb.go "$here"

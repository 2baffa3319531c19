package body

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

const (
	maxDescriptorSet = 64 << 20
	makeSet          = `create one with "protoc --include_imports --descriptor_set_out=FILE NAME.proto"`
)

var errOtherType = errors.New("its fields belong to another type")

// schema is a message type of a descriptor set.
type schema struct {
	message protoreflect.MessageDescriptor
	types   *dynamicpb.Types
}

func loadSchema(file, name string) (*schema, error) {
	b, err := safefile.ReadFile(file, maxDescriptorSet)
	if err != nil {
		return nil, fmt.Errorf("--proto: %w", err)
	}
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(b, &set); err != nil || len(set.GetFile()) == 0 {
		return nil, fmt.Errorf("--proto %s: not a descriptor set; %s", file, makeSet)
	}
	files, err := protodesc.NewFiles(&set)
	if err != nil {
		return nil, fmt.Errorf("--proto %s: invalid descriptor set: %w; %s", file, err, makeSet)
	}
	message, err := findMessage(files, strings.TrimPrefix(name, "."))
	if err != nil {
		return nil, fmt.Errorf("--proto %s: %w", file, err)
	}
	return &schema{message, dynamicpb.NewTypes(files)}, nil
}

// findMessage accepts a full name, or a short or empty one that fits only one type.
func findMessage(files *protoregistry.Files, name string) (protoreflect.MessageDescriptor, error) {
	named, _ := files.FindDescriptorByName(protoreflect.FullName(name))
	if m, ok := named.(protoreflect.MessageDescriptor); ok {
		return m, nil
	}
	var names []string
	var fitting []protoreflect.MessageDescriptor
	for file := range files.RangeFiles {
		for i := 0; i < file.Messages().Len() && file.Package() != "google.protobuf"; i++ {
			m := file.Messages().Get(i)
			names = append(names, string(m.FullName()))
			if name == "" || name == string(m.Name()) {
				fitting = append(fitting, m)
			}
		}
	}
	if len(fitting) == 1 {
		return fitting[0], nil
	}
	slices.Sort(names)
	if len(names) > 20 {
		names = append(names[:20], "and more")
	}
	return nil, fmt.Errorf("--proto-type %q must name one of its message types: %s", name, strings.Join(names, ", "))
}

// toJSON decodes a message. If strict is set, it refuses unknown fields, because ordinary text often parses as those.
func (s *schema) toJSON(b []byte, strict bool) (_ []byte, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("the body cannot be read as %s: %w", s.message.FullName(), err)
		}
	}()
	if countFields(b, s.message, 0) > maxFields {
		return nil, fmt.Errorf("it has more than %d values or %d levels", maxFields, maxDepth)
	}
	m := dynamicpb.NewMessage(s.message)
	if err := (proto.UnmarshalOptions{Resolver: s.types, RecursionLimit: maxDepth}).Unmarshal(b, m); err != nil {
		return nil, err
	}
	if unknown := len(m.GetUnknown()); unknown > 0 && (strict || unknown == len(b)) {
		return nil, errOtherType
	}
	text, err := protojson.MarshalOptions{Resolver: s.types, UseProtoNames: true, EmitDefaultValues: true}.Marshal(m)
	if err != nil {
		return nil, err
	}
	if text[0] != '{' && text[0] != '[' { // a well-known type such as Timestamp
		text = fmt.Appendf(nil, `{"value":%s}`, text)
	}
	var compact bytes.Buffer // protojson varies its spaces on purpose
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}

// countFields counts the values in a message of type m, up to a little over maxFields. If m is nil, as inside an Any,
// every value may be a message.
func countFields(b []byte, m protoreflect.MessageDescriptor, depth int) (n int) {
	if depth > maxDepth {
		return maxFields + 1
	}
	for f, rest, ok := cutField(b); ok && n <= maxFields; f, rest, ok = cutField(rest) {
		n++
		if m == nil || m.FullName() == "google.protobuf.Any" {
			n += countFields(f.value, nil, depth+1)
		} else if field := m.Fields().ByNumber(f.number); field != nil && field.Message() != nil {
			n += countFields(f.value, field.Message(), depth+1)
		} else if field != nil && field.IsList() && field.Kind() != protoreflect.StringKind && field.Kind() != protoreflect.BytesKind {
			n += len(f.value) / 16 // packed numbers take less memory
		}
	}
	return n
}

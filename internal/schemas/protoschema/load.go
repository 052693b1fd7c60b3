package protoschema

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// ErrNoImport is the answer of ParseWith's find for a path that it does not know.
var ErrNoImport = errors.New("no reference has this name, and it is not built in")

// loader compiles a file and its imports. A descriptor is printed and compiled as text, so that both
// forms pass the same checks and end as the same descriptor.
type loader struct {
	find    func(path string) (string, error)
	files   *protoregistry.Files
	loaded  map[string]linker.File // nil while the file's imports are being loaded
	symbols linker.Symbols
	bytes   int
}

func newLoader(find func(string) (string, error)) *loader {
	return &loader{find: find, files: new(protoregistry.Files), loaded: map[string]linker.File{fileName: nil}}
}

func (l *loader) compile(path, text string) (linker.File, error) {
	if l.bytes += len(text); l.bytes > maxTextBytes {
		return nil, errTextSize
	}
	// Text is never valid base64: every statement has a semicolon or a brace.
	if raw, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil {
		printed, err := l.descriptorText(path, raw)
		if err != nil {
			return nil, err
		}
		l.bytes -= len(text) // the printed text counts in its place
		return l.compile(path, printed)
	}
	parsed, err := parseText(path, text)
	if err != nil {
		return nil, err
	}
	imports, err := l.loadAll(parsed.FileDescriptorProto().Dependency)
	if err != nil {
		return nil, err
	}
	h := reporter.NewHandler(nil)
	file, err := linker.Link(parsed, imports, &l.symbols, h)
	if err != nil {
		return nil, err
	}
	if _, err := options.InterpretOptions(file, h); err != nil {
		return nil, err
	}
	if err := file.ValidateOptions(h, &l.symbols); err != nil {
		return nil, err
	}
	file.RemoveAST()
	return file, l.files.RegisterFile(file)
}

func (l *loader) loadAll(paths []string) (linker.Files, error) {
	files := make(linker.Files, len(paths))
	for i, path := range paths {
		file, seen := l.loaded[path]
		switch {
		case seen && file == nil:
			return nil, fmt.Errorf("import %q: the file imports itself", path)
		case !seen && len(l.loaded) >= maxFiles:
			return nil, fmt.Errorf("the schema imports more than %d files", maxFiles)
		case !seen:
			l.loaded[path] = nil
			var err error
			if file, err = l.load(path); err != nil {
				return nil, fmt.Errorf("import %q: %w", path, err)
			}
			l.loaded[path] = file
		}
		files[i] = file
	}
	return files, nil
}

func (l *loader) load(path string) (linker.File, error) {
	if file := googleFile(path); file != nil {
		imports, err := l.loadAll(importPaths(file))
		if err != nil {
			return nil, err
		}
		if err := l.files.RegisterFile(file); err != nil {
			return nil, err
		}
		return linker.NewFile(file, imports)
	}
	text, err := l.find(path)
	if builtin, ok := confluentFiles[path]; ok && errors.Is(err, ErrNoImport) {
		text, err = builtin, nil
	}
	if err != nil {
		return nil, err
	}
	return l.compile(path, text)
}

func importPaths(f protoreflect.FileDescriptor) []string {
	var paths []string
	for i := range all(f.Imports()) {
		paths = append(paths, i.Path())
	}
	return paths
}

// descriptorText validates a FileDescriptorProto and prints it.
func (l *loader) descriptorText(path string, raw []byte) (string, error) {
	if len(raw) == 0 {
		return "", errors.New("the schema is empty")
	}
	d := new(descriptorpb.FileDescriptorProto)
	if err := (proto.UnmarshalOptions{RecursionLimit: maxNesting}).Unmarshal(raw, d); err != nil {
		return "", fmt.Errorf("the schema is neither .proto text nor a descriptor in base64: %w", err)
	}
	if hasLongName(d) {
		return "", errNameSize
	}
	d.Name, d.SourceCodeInfo = &path, nil
	if _, err := l.loadAll(d.Dependency); err != nil {
		return "", err
	}
	file, err := protodesc.NewFile(d, l.files)
	if err != nil {
		return "", err
	}
	// The file may declare its own options.
	scope := new(protoregistry.Files)
	err = scope.RegisterFile(file)
	l.files.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		err = errors.Join(err, scope.RegisterFile(f))
		return err == nil
	})
	return printFile(file, dynamicpb.NewTypes(scope)), err
}

// parseText parses .proto text. It accepts two things that protoc does not, because Confluent's Java
// client writes them: see markMapEntry and anchorOption.
func parseText(path, text string) (parser.Result, error) {
	if err := checkText(text); err != nil {
		return nil, err
	}
	h := reporter.NewHandler(reporter.NewReporter(func(err reporter.ErrorWithPos) error {
		if strings.Contains(err.Error(), "map_entry option should not be set explicitly") {
			return nil
		}
		return err
	}, nil))
	tree, err := parser.Parse(path, strings.NewReader(text), h)
	if err != nil {
		return nil, err
	}
	if err := checkTree(tree, 0, 0); err != nil {
		return nil, err
	}
	parsed, err := parser.ResultFromAST(tree, true, h)
	spelledOut := errors.Is(err, reporter.ErrInvalidSource)
	if err != nil && !spelledOut {
		return nil, err
	}
	visit(parsed.FileDescriptorProto().ProtoReflect(), func(part proto.Message) {
		switch part := part.(type) {
		case *descriptorpb.MessageOptions:
			markMapEntry(part)
		case *descriptorpb.UninterpretedOption_NamePart:
			anchorOption(part)
		}
	})
	if spelledOut { // the linker accepts a reference to an entry only where it sees no source
		return parser.ResultWithoutAST(parsed.FileDescriptorProto()), nil
	}
	return parsed, nil
}

// markMapEntry interprets `option map_entry = true`, with which Java spells out the entries of a map.
func markMapEntry(o *descriptorpb.MessageOptions) {
	o.UninterpretedOption = slices.DeleteFunc(o.UninterpretedOption, func(u *descriptorpb.UninterpretedOption) bool {
		found := len(u.Name) == 1 && u.Name[0].GetNamePart() == "map_entry"
		if found && u.GetIdentifierValue() == "true" {
			o.MapEntry = proto.Bool(true)
		}
		return found
	})
}

// anchorOption makes (confluent.field_meta) and its like absolute, so that they are found from within
// a package such as io.confluent.examples.
func anchorOption(name *descriptorpb.UninterpretedOption_NamePart) {
	if name.GetIsExtension() && isConfluentOption(name.GetNamePart()) {
		name.NamePart = proto.String("." + name.GetNamePart())
	}
}

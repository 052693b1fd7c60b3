package protoschema

import (
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Limits on a schema. They are checked before the libraries see it, which recurse without a bound and
// give each field a copy of its message's full name.
const (
	maxTextBytes = 4 << 20 // with the imports; compiling takes about a hundred times that in memory
	maxFiles     = 1000
	maxNameBytes = 512     // of a package, and of a type with the messages around it
	maxNesting   = 100     // of messages and options, in nodes of the syntax tree or descriptor
	maxBrackets  = 100_000 // pairs in a file; each costs the parser some kilobytes
)

var (
	errTextSize = fmt.Errorf("the schema and its imports are larger than %d MiB", maxTextBytes>>20)
	errNameSize = fmt.Errorf("the name of a package or type is longer than %d bytes", maxNameBytes)
	errNesting  = fmt.Errorf("the schema is nested more than %d deep", maxNesting)
	errBrackets = fmt.Errorf("the schema has more than %d pairs of brackets", maxBrackets)
)

// checkText checks the limits whose breach would cost the parser a gigabyte for each megabyte of text.
func checkText(text string) error {
	var depth, brackets, dots int
	for i := 0; i < len(text); i = tokenEnd(text, i) {
		switch text[i] {
		case '{', '[', '<':
			depth++
			brackets++
			dots = 0
		case '(': // it encloses a part of an option's name
			depth++
		case '}', ']', '>', ')':
			depth = max(depth-1, 0)
		case '.':
			dots++
		case ';', ',', '=', ':':
			dots = 0
		}
		if depth > maxNesting {
			return errNesting
		}
		if brackets > maxBrackets {
			return errBrackets
		}
		if dots > 2*maxNameBytes { // a package and a type
			return errNameSize
		}
	}
	return nil
}

// tokenEnd returns the index after the string or comment at i, or else after its byte.
func tokenEnd(text string, i int) int {
	after := func(end string) int {
		if n := strings.Index(text[i+2:], end); n >= 0 {
			return i + 2 + n + len(end)
		}
		return len(text)
	}
	switch quote := text[i]; {
	case strings.HasPrefix(text[i:], "//"):
		return after("\n")
	case strings.HasPrefix(text[i:], "/*"):
		return after("*/")
	case quote == '"' || quote == '\'':
		for i++; i < len(text) && text[i] != quote && text[i] != '\n'; i++ {
			if text[i] == '\\' {
				i++
			}
		}
	}
	return i + 1
}

// checkTree checks the limits in a node of parsed text.
func checkTree(n ast.Node, depth, nameBytes int) error {
	switch n := n.(type) {
	case *ast.MessageNode:
		nameBytes += len(n.Name.Val)
	case *ast.GroupNode:
		nameBytes += len(n.Name.Val)
	case *ast.EnumNode:
		nameBytes += len(n.Name.Val)
	case *ast.ServiceNode:
		nameBytes += len(n.Name.Val)
	case *ast.PackageNode:
		nameBytes += len(n.Name.AsIdentifier())
	case *ast.OptionNameNode: // each part is a message in the one before
		depth += len(n.Parts)
	}
	if nameBytes > maxNameBytes {
		return errNameSize
	}
	if depth > maxNesting {
		return errNesting
	}
	if parent, ok := n.(ast.CompositeNode); ok {
		for _, child := range parent.Children() {
			if err := checkTree(child, depth+1, nameBytes); err != nil {
				return err
			}
		}
	}
	return nil
}

// hasLongName is checkTree's test of names for a descriptor.
func hasLongName(d *descriptorpb.FileDescriptorProto) bool {
	longest := longestName(d.MessageType, d.EnumType)
	for _, s := range d.Service {
		longest = max(longest, len(s.GetName()))
	}
	return max(longest, len(d.GetPackage())) > maxNameBytes
}

func longestName(messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto) (longest int) {
	for _, m := range messages {
		longest = max(longest, len(m.GetName())+longestName(m.NestedType, m.EnumType))
	}
	for _, e := range enums {
		longest = max(longest, len(e.GetName()))
	}
	return longest
}

package protoschema

import (
	"fmt"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Limits on a schema. They are checked before the libraries see it, which recurse without a bound and
// give each field a copy of its message's full name.
const (
	maxTextBytes = 4 << 20 // with the imports; compiling takes about a hundred times that in memory
	maxFiles     = 1000
	maxNameBytes = 512 // of a package, and of a type with the messages around it
	maxNesting   = 100 // of messages and options, in nodes of the syntax tree or descriptor
)

var (
	errTextSize = fmt.Errorf("the schema and its imports are larger than %d MiB", maxTextBytes>>20)
	errNameSize = fmt.Errorf("the name of a package or type is longer than %d bytes", maxNameBytes)
	errNesting  = fmt.Errorf("the schema is nested more than %d deep", maxNesting)
)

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

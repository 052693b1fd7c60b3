package querycmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/text/glob"
)

// sourceKind is how a source is read.
type sourceKind int

const (
	files       sourceKind = iota // a file, a pattern or an S3 URL
	pipe                          // standard input, or a named pipe
	component                     // of a pipeline file
	namedTopic                    // a topic, or PIPELINE:NAME
	likelyTopic                   // the same, but only because no file has the name
)

var (
	sinkName     = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]*:[A-Za-z_][\w-]*$`)
	pipelineFile = regexp.MustCompile(`(?i)\.ya?ml$`)
)

// kindOf decides what a source is, and refuses one that cannot be read.
func (cmd *command) kindOf(c *cobra.Command, source string) (sourceKind, error) {
	info, missing := os.Stat(source)
	// A SELECT needs the brokers for its other sources, and has names for topics.
	connects := cmd.q.SQL == "" && (c.Flags().Changed("brokers") || c.Flags().Changed("profile"))
	switch err := cmd.checkOut(source); {
	case err != nil:
		return 0, err
	case cmd.node != "":
		return component, nil
	case pipelineFile.MatchString(source) && !cmd.topic:
		return 0, term.Usagef("name a source or operator of %s with --node; millrace explain lists them", source)
	case cmd.topic, connects && topicname.Valid(source) && source != "-", missing != nil && sinkName.MatchString(source):
		return namedTopic, nil
	case infer.LooksLikeTopic(source):
		return likelyTopic, nil
	case source == "-", missing == nil && !info.Mode().IsRegular() && !info.IsDir():
		return pipe, nil
	case missing == nil, infer.IsS3(source):
	case strings.Contains(source, "://"):
		return 0, term.Usagef("query reads only s3:// URLs; pipe a download to millrace query -, or see millrace create for databases")
	case errors.Is(missing, fs.ErrNotExist) && !glob.HasWildcard(source):
		return 0, fmt.Errorf("file %s does not exist", source)
	}
	return files, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

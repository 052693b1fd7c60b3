package topic

import (
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
)

// This file tells the readers of a topic whether its records are a stream or a table's changes.

// contents is the sinkwatermark.Contents of a sink's records. It is the zero value in a sink that forwards records.
type contents struct {
	text   sinkwatermark.Contents
	header func() client.Header
}

func planContents(in connectors.SinkInput, key []string) contents {
	text := sinkwatermark.Stream
	if format := in.Config.Values[keyFormatOption]; in.Table && format.Set {
		text = sinkwatermark.TableOf(format.Sub.Get("name").Text, key)
	} else if in.Table {
		text = sinkwatermark.TableOf(sinkwatermark.TextKeys, key)
	}
	header := client.Header{Key: []byte(sinkwatermark.ContentsHeader), Value: []byte(text)}
	return contents{text, func() client.Header { return header }}
}

// contentsHeader returns the client.Message.BatchHeader of records that get no watermark header, or nil. A stream needs
// one only in a compacted topic, which readers would otherwise take for a table.
func (w *batchWrite) contentsHeader(now time.Time) func() client.Header {
	switch text := w.contents.text; {
	case w.hasHeaders, text == "":
		return nil
	case text.IsTable(), (w.key != nil || !w.inputKeys.Empty()) && w.config.isCompacted(w.topic, now):
		return w.contents.header
	}
	return nil
}

// Contents implements connector.ContentsReader.
func (r *reader) Contents() sinkwatermark.Contents { return r.watermarks.contents }

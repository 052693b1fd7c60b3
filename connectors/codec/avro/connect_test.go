package avro

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registrytest"
)

const changeEvent = `{'type':'record','name':'Envelope','fields':[
	{'name':'before','default':null,'type':['null',{'type':'record','name':'Value','fields':[
		{'name':'id','type':'int'},
		{'name':'total','type':{'type':'bytes','logicalType':'decimal','precision':64,'scale':3}},
		{'name':'at','type':['null',{'type':'long','connect.name':'io.debezium.time.MicroTimestamp'}]},
		{'name':'body','type':['null','string']}]}]},
	{'name':'after','default':null,'type':['null','Value']},
	{'name':'source','type':{'type':'record','name':'Source','fields':[{'name':'lsn','type':'long'}]},'default':{'lsn':7}},
	{'name':'op','type':'string'}]}`

func openFeed(t *testing.T, p topic, declared string) (codec.MessageDecoder, error) {
	cfg := registrytest.Config(options{"encoding": "avro", "zone": time.FixedZone("", 3600)})
	d := must(formats["debezium"].Decoder(columns(declared), nil, []string{"id"}, cfg))
	return d.(codec.MessageDecoder), codec.Open(t.Context(), d, p.env())
}

func TestDebezium(t *testing.T) {
	p := newTopic()
	value, key := p.add(changeEvent), p.Add("t-key", schemaType, quotes(record("{'name':'id','type':'int'}")), nil)
	d := must(openFeed(t, p, "id: int64, total: decimal(2), at: timestamp|null, body: string|null, __lsn: int64|null"))
	one := message(key, "{'id':1}")
	const deleted = "{'id':1,'total':null,'at':null,'body':null,'__lsn':"
	for _, c := range []struct {
		m    codec.Message
		want string
	}{
		{codec.Message{Key: one, Value: message(value, "{'op':'c','after':{'id':1,'total':-1.5,'at':0,'body':'b'}}")},
			"{'id':1,'total':-1.50,'at':'1969-12-31T23:00:00Z','body':'b','__lsn':7} [false] []"},
		{codec.Message{Key: one, Value: message(value, "{'op':'u','after':{'id':1,'total':2,'body':'__debezium_unavailable_value'}}")},
			"{'id':1,'total':2.00,'at':null,'body':null,'__lsn':7} [false] [{0 3}]"},
		{codec.Message{Value: message(value, "{'op':'u','before':{'id':1,'total':2},'after':{'id':2,'total':2}}")},
			"{'id':2,'total':2.00,'at':null,'body':null,'__lsn':7} " + deleted + "7} [false true] []"},
		{codec.Message{Key: one, Value: message(value, "{'op':'d'}")}, deleted + "7} [true] []"},
		{codec.Message{Key: one}, deleted + "null} [true] []"},
		{codec.Message{Key: []byte(`{"id":1}`)}, deleted + "null} [true] []"},
		{codec.Message{Value: message(value, "{'op':'t'}")}, "!emptied"},
		{codec.Message{Value: framed(value, nil)}, "!ends too soon"},
		{codec.Message{Value: []byte("{}")}, "!leave encoding out"},
	} {
		err := d.DecodeMessage(t.Context(), &c.m)
		b := d.Flush()
		expect(t, c.m, fmt.Sprintf("%s %v %v", show(b), b.Back, b.Unchanged), err, c.want)
	}

	later := p.add(record("{'name':'id','type':'int'}"))
	p.Fail(codec.ErrTransient)
	if err := d.DecodeMessage(t.Context(), &codec.Message{Key: one, Value: message(later, "{'id':1}")}); !codec.Halts(err) || d.Rows() > 0 {
		t.Errorf("in an outage: %d rows, %v", d.Rows(), err)
	}
	p.Fail(nil)
	_, err := openFeed(t, p, "id: int64, totl: decimal(2)|null")
	expectSetup(t, err, "column totl")
}

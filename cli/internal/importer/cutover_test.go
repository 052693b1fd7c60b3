package importer

import (
	"context"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/log"
)

// TestKilledAtEachChange ends an import after each change at the target, before the answer, and runs it again.
func TestKilledAtEachChange(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		topics := m.from.fill()
		billing, workers := group{name: "billing"}, group{name: "workers", share: true}
		m.from.commit(billing, "orders", offset{at: 2, metadata: "note"})
		m.from.commit(workers, "table", offset{at: 3})
		must(m, m.from.set(kmsg.ConfigResourceTypeGroupConfig, "workers", "share.isolation.level", "read_committed"))
		m.from.allow("User:ann", "orders")
		m.from.send(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: new("ann")}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e6}},
		}}})
		for killAt, killed := int32(1), true; killed; killAt++ {
			m.to.close()
			m.to = newSite(m.T, log.Options{})
			ctx, kill := context.WithCancel(m.Context())
			var changes atomic.Int32
			m.to.tamper = func(req kmsg.Request, _ kmsg.Response) error {
				if !slices.Contains(reads, kmsg.Key(req.Key())) && changes.Add(1) == killAt {
					kill()
					return io.EOF
				}
				return nil
			}
			_, err := m.importer().CutOver(ctx, agree)
			killed = ctx.Err() != nil
			kill()
			equal(m, err != nil, killed)
			changes.Store(killAt)
			must(m, m.cutOver())

			m.wantEqual(topics...)
			equal(m, m.to.committed(billing, "orders"), offset{at: 2, metadata: "note"})
			equal(m, m.to.committed(workers, "table"), offset{at: 3})
			equal(m, m.to.config(kmsg.ConfigResourceTypeGroupConfig, "workers", "share.isolation.level"), "read_committed")
			acls, _ := m.to.admin().target.acls(m.Context())
			quotas, _ := m.to.admin().target.quotas(m.Context())
			equal(m, [2]int{len(acls), len(quotas)}, [2]int{1, 1})
			for _, name := range topics {
				m.to.write(name, "z=1")
			}
		}
	})
}

func TestCutOverNeedsAQuietSource(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		m.from.create("orders", 1)
		end := m.from.begin("orders", "a=1")
		fails(m, m.cutOver(), "has an open transaction")
		end(true)
		billing := group{name: "billing"}
		for message, use := range map[string]func(){
			"topic orders still grows":    func() { m.from.write("orders", "b=2") },
			"topic later still grows":     func() { m.from.create("later", 1) },
			"group billing still commits": func() { m.from.commit(billing, "orders", offset{at: 1}) },
		} {
			_, err := m.importer().CutOver(m.Context(), func(Moved) error {
				time.AfterFunc(quietPeriod/2, use)
				return nil
			})
			fails(m, err, message)
		}
		join := &kmsg.JoinGroupRequest{Group: "billing", InstanceID: new("one"), SessionTimeoutMillis: 30_000, RebalanceTimeoutMillis: 30_000,
			ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}
		m.from.send(join)
		fails(m, m.cutOver(), "group billing has members")
		fails(m, m.to.tryWrite(first("orders"), "x=1"), "is being imported")
		time.Sleep(2 * time.Minute)

		m.to.commit(group{name: "billing", share: true}, "orders", offset{})
		fails(m, m.cutOver(), "a share group at the target")
		must(m, m.to.DeleteGroup(m.Context(), "billing"))
		m.to.commit(billing, "orders", offset{at: 3})
		must(m, m.cutOver())
		equal(m, m.to.committed(billing, "orders").at, 3)
	})
}

func TestAbandon(t *testing.T) {
	inVirtualTime(t, func(m *move) {
		m.from.create("orders", 1)
		m.from.begin("orders", "a=1")
		m.from.write("orders", "b=2")
		must(m, m.copy())
		_, err := m.to.admin().Abandon(m.Context(), agree)
		must(m, err)
		m.to.write("orders", "c=3")
		equal(m, m.to.consume("orders", client.ReadCommitted), "[0,4) 1:b=2 3:c=3")
	})
}

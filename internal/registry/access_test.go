package registry_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/registry"
	"github.com/millrace/millrace/log"
)

func (c caller) with(header, value string) caller {
	c.header = c.header.Clone()
	c.header.Set(header, value)
	return c
}

func (c caller) as(user, password string) caller {
	c.header = c.header.Clone()
	(&http.Request{Header: c.header}).SetBasicAuth(user, password)
	return c
}

func checkPassword(_ context.Context, _, password, _ string) error {
	if password != "right" {
		return client.ErrAuthentication
	}
	return nil
}

func TestWhoGetsIn(t *testing.T) {
	_, cluster := openLog(t, log.Options{})
	serve(t, cluster, registry.Access{}).want("GET /subjects", "", "403")
	users := serve(t, cluster, registry.Access{Authenticate: checkPassword})
	users.want("GET /subjects", "", "401")
	users.as("ada", "right").want("GET /subjects", "", "200")

	both := serve(t, cluster, registry.Access{Anonymous: true, Authenticate: checkPassword})
	both.want("GET /subjects", "", "200")
	both.as("ada", "wrong").want("GET /subjects", "", "401")
	both.with("Authorization", "Bearer x").want("GET /subjects", "", "401")
	both.with("Host", "rebound.example").want("GET /subjects", "", "401")
	both.with("X-Forwarded-For", "192.0.2.1").want("GET /subjects", "", "401")
	both.with("Origin", "https://page.example").want("POST /subjects/s/versions", body(`"int"`), "403")
	serve(t, cluster, registry.Access{Anonymous: true, Public: true}).with("Host", "registry.example").want("GET /subjects", "", "200")
}

func TestSubjectsHaveTheACLsOfTheirTopics(t *testing.T) {
	node, cluster := openLog(t, log.Options{Authorize: true, SuperUsers: []string{"User:admin"}})
	allow := func(user string, operation kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) {
		req := &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			Principal: "User:" + user, Host: "*", Operation: operation, ResourceType: resource, ResourceName: name,
			PermissionType: kmsg.ACLPermissionTypeAllow, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		}}}
		_, err := req.RequestWith(t.Context(), cluster)
		must(t, err)
	}
	allow("writer", kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "t")
	allow("reader", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t")
	allow("auditor", kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, "kafka-cluster")
	c := serve(t, cluster, registry.Access{Authenticate: checkPassword, As: func(principal, host string) client.Cluster {
		return node.Session(log.SessionOptions{Principal: principal, Host: host})
	}})
	admin, writer, reader, auditor := c.as("admin", "right"), c.as("writer", "right"), c.as("reader", "right"), c.as("auditor", "right")

	writer.want("POST /subjects/t-value/versions", body(`"int"`), `"id":1`) // before the topic exists
	admin.want("POST /subjects/shared/versions", body(`"long"`), `"id":2`)
	admin.want("POST /subjects/u-key/versions", body(`"int"`), `"id":1`)
	reader.want("POST /subjects/t-value/versions", body(`"long"`), "403", "--operation write --topic t")
	reader.want("POST /subjects/t-value", body(`"int"`), `"id":1`)
	reader.want("GET /subjects", "", `200 ["t-value"]`)
	reader.want("GET /schemas/ids/1/subjects", "", `200 ["t-value"]`)
	reader.want("GET /schemas/ids/2", "", "403", "40301")
	auditor.want("GET /subjects", "", `200 ["shared"]`)
	auditor.want("DELETE /subjects/shared", "", "403", "--operation alter --cluster")
	writer.want("DELETE /subjects/t-value", "", "--operation delete --topic t")
	writer.want("PUT /config/t-value", `{"compatibility":"NONE"}`, "--operation alter_configs --topic t")
	writer.want("PUT /mode", `{"mode":"IMPORT"}`, "--operation alter --cluster")
	writer.want("POST /subjects/t-key/versions", `{"schema":"\"int\"","id":9}`, "--operation alter --cluster")
	writer.want("POST /subjects/t-key/versions", `{"schema":"\"int\"","references":[{"name":"x","subject":"shared","version":1}]}`, "--operation describe --cluster")
}

package icebergtest

import (
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// fieldID finds the IDs in a new table, which the catalog replaces: 1 becomes 101.
var fieldID = regexp.MustCompile(`"((?:element-|key-|value-|source-)?id)": ?`)

type object = map[string]any

// request has the members of all requests.
type request struct {
	Namespace           []string
	Name                string
	Schema              json.RawMessage
	Spec                json.RawMessage `json:"partition-spec"`
	Properties          map[string]string
	Requirements        []requirement
	Updates             []update
	Source, Destination identifier

	namespace, table string // of the path, with dots
}

type identifier struct {
	Namespace []string
	Name      string
}

func (id identifier) String() string { return strings.Join(id.Namespace, ".") + "." + id.Name }

type requirement struct {
	Type, UUID, Ref string
	SnapshotID      int64 `json:"snapshot-id"`
	SchemaID        int   `json:"current-schema-id"`
	SpecID          int   `json:"default-spec-id"`
}

type update struct {
	Action   string
	Snapshot Snapshot
	RefName  string `json:"ref-name"`
	Ref
	Updates     map[string]string
	SnapshotIDs []int64 `json:"snapshot-ids"`
	Schema      json.RawMessage
	SchemaID    int `json:"schema-id"`
}

// Refuse answers with an error of the protocol.
func Refuse(w http.ResponseWriter, status int, message string) {
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(object{"error": object{"code": status, "type": "Exception", "message": message}})
}

func (s *Server) routeCatalog(mux *http.ServeMux) {
	const tables = " /v1/main/namespaces/{namespace}/tables"
	for pattern, handle := range map[string]func(request) (status int, answer object){
		"GET /v1/config":               func(request) (int, object) { return http.StatusOK, object{"overrides": object{"prefix": "main"}} },
		"POST /v1/main/namespaces":     s.createNamespace,
		"POST" + tables:                s.createTable,
		"GET" + tables + "/{table}":    s.load,
		"POST" + tables + "/{table}":   s.commit,
		"GET" + tables:                 s.list,
		"DELETE" + tables + "/{table}": s.drop,
		"POST /v1/main/tables/rename":  s.rename,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			in := request{namespace: strings.ReplaceAll(r.PathValue("namespace"), "\x1f", ".")}
			in.table = in.namespace + "." + r.PathValue("table")
			if err := json.NewDecoder(r.Body).Decode(&in); err != nil && r.Method == http.MethodPost {
				Refuse(w, http.StatusBadRequest, err.Error())
				return
			}
			s.mu.Lock()
			status, answer := handle(in)
			s.mu.Unlock()
			if status != http.StatusOK {
				Refuse(w, status, http.StatusText(status))
				return
			}
			_ = json.NewEncoder(w).Encode(answer)
		})
	}
}

func (s *Server) createNamespace(r request) (int, object) {
	name := strings.Join(r.Namespace, ".")
	if s.namespaces[name] {
		return http.StatusConflict, nil
	}
	s.namespaces[name] = true
	return http.StatusOK, object{}
}

func (s *Server) createTable(r request) (int, object) {
	switch r.table += r.Name; {
	case !s.namespaces[r.namespace]:
		return http.StatusNotFound, nil
	case s.tables[r.table] != nil:
		return http.StatusConflict, nil
	}
	t := NewTable()
	t.Properties = r.Properties
	t.Schemas[0], t.Specs[0] = fieldID.ReplaceAll(r.Schema, []byte(`"$1":10`)), fieldID.ReplaceAll(r.Spec, []byte(`"$1":10`))
	s.tables[r.table] = t.encode()
	return s.load(r)
}

func (s *Server) load(r request) (int, object) {
	if s.tables[r.table] == nil {
		return http.StatusNotFound, nil
	}
	return http.StatusOK, object{"metadata": json.RawMessage(s.tables[r.table])}
}

func (s *Server) list(r request) (int, object) {
	if !s.namespaces[r.namespace] {
		return http.StatusNotFound, nil
	}
	var found []object
	for _, name := range s.namesIn(r.namespace) {
		found = append(found, object{"namespace": strings.Split(r.namespace, "."), "name": name})
	}
	return http.StatusOK, object{"identifiers": found}
}

func (s *Server) namesIn(namespace string) (names []string) {
	for full := range s.tables {
		if name, ok := strings.CutPrefix(full, namespace+"."); ok {
			names = append(names, name)
		}
	}
	return names
}

func (s *Server) drop(r request) (int, object) {
	status, _ := s.load(r)
	delete(s.tables, r.table)
	return status, nil
}

func (s *Server) rename(r request) (int, object) {
	from, to := r.Source.String(), r.Destination.String()
	switch {
	case s.tables[from] == nil, !s.namespaces[strings.Join(r.Destination.Namespace, ".")]:
		return http.StatusNotFound, nil
	case s.tables[to] != nil:
		return http.StatusConflict, nil
	}
	s.tables[to] = s.tables[from]
	delete(s.tables, from)
	return http.StatusOK, nil
}

func (s *Server) commit(r request) (int, object) {
	t := decodeTable(s.tables[r.table])
	if t == nil {
		return http.StatusNotFound, nil
	}
	for _, required := range r.Requirements {
		if !t.meets(required) {
			return http.StatusConflict, nil
		}
	}
	for _, u := range r.Updates {
		if !t.apply(u) {
			return http.StatusBadRequest, nil
		}
	}
	s.tables[r.table] = t.encode()
	return s.load(r)
}

// NewTable returns a table without columns, in a folder of its own.
func NewTable() *Table {
	id := uuid.NewString()
	return &Table{FormatVersion: 2, UUID: id, Location: "s3://lake/" + id, CurrentID: -1, Properties: map[string]string{}, Refs: map[string]Ref{},
		Schemas: []json.RawMessage{[]byte(`{"type":"struct","schema-id":0,"fields":[]}`)}, Specs: []json.RawMessage{[]byte(`{"spec-id":0,"fields":[]}`)}}
}

func (t *Table) meets(r requirement) bool {
	return map[string]bool{
		"assert-table-uuid":        r.UUID == t.UUID,
		"assert-ref-snapshot-id":   r.SnapshotID == t.Refs[r.Ref].SnapshotID,
		"assert-current-schema-id": r.SchemaID == t.SchemaID,
		"assert-default-spec-id":   r.SpecID == t.SpecID,
	}[r.Type]
}

// apply reports whether the update is valid.
func (t *Table) apply(u update) bool {
	switch u.Action {
	case "add-snapshot":
		if u.Snapshot.Sequence <= t.LastSequence {
			return false
		}
		t.Snapshots, t.LastSequence = append(t.Snapshots, u.Snapshot), u.Snapshot.Sequence
	case "set-snapshot-ref":
		t.Refs[u.RefName] = u.Ref
	case "remove-snapshot-ref":
		delete(t.Refs, u.RefName)
	case "add-schema":
		t.Schemas = append(t.Schemas, u.Schema)
	case "set-current-schema":
		t.SchemaID = u.SchemaID
		if u.SchemaID < 0 {
			t.SchemaID = len(t.Schemas) - 1
		}
	case "set-properties":
		maps.Copy(t.Properties, u.Updates)
	case "remove-snapshots":
		t.Snapshots = slices.DeleteFunc(t.Snapshots, func(s Snapshot) bool { return slices.Contains(u.SnapshotIDs, s.ID) })
	default:
		return false
	}
	return true
}

package meta

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/log/internal/core"
)

// TestScenarios plays testdata/scenarios/*.txt against the controller of a cluster. Nodes send
// heartbeats while time passes, and every proposal commits at once. Each command is followed,
// indented, by log lines and by changes of topics other than the internal ones.
//
//	cluster N [sync=os] [level=1]     N nodes join and the internal topics settle, silently
//	start NODE [rebooted] [rack=R]    it joins or restarts
//	kill | cut | heal | stop NODE...  its address refuses | it is silent | heard | drains
//	disk NODE... full|stuck|ok        clock NODE OFFSET        stale NODE (its image stands still)
//	wait TIME                         pause TIME (the controller is not stepped)
//	failover                          another controller takes over
//	create NAME [partitions=N] [replicas=N] [assign=1+2,2+3]
//	config NAME|* KEY:VALUE           finalize LEVEL
//	isr NAME/N 1+2 [stale=NODE]       sync (all followers that can, join their ISRs)
//	opened NAME/N                     lost NAME/N NODE
//	move NAME/N 1+2|cancel [keep]     elect NAME/N [unclean]
//	retire NODE [dead] [loss] [cancel]
//	load NAME                         clocks        elections
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/scenarios/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			script, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			s := &scenario{t: t}
			for line := range strings.Lines(string(script)) {
				if !strings.HasPrefix(line, "  ") {
					s.play(strings.TrimSuffix(line, "\n"))
				}
			}
			golden(t, file, s.out.String())
		})
	}
}

// scenario is a controller, its log and the nodes around it.
type scenario struct {
	t     testing.TB
	out   strings.Builder
	quiet bool

	runner     *core.Runner
	source     *rand.Rand
	generation uint32
	now        time.Duration
	image      *Image
	inputs     []core.Input // outcomes of duties
	response   any
	elections  ElectionCounts
	policy     string
	nodes      []*actor // by id; the first is unused
}

// actor is what a node of a scenario is doing.
type actor struct {
	killed, cut, stopping bool
	applied               uint64 // if its image stands still
	offset                time.Duration
	health                Health
	verdict               HeartbeatResponse
}

// words is a command of a script.
type words []string

func (w words) has(word string) bool { return slices.Contains(w[1:], word) }

func (w words) value(key, otherwise string) string {
	for _, word := range w {
		if v, ok := strings.CutPrefix(word, key+"="); ok {
			return v
		}
	}
	return otherwise
}

func (w words) number(key string, otherwise int) int32 {
	return numbers(w.value(key, strconv.Itoa(otherwise)))[0]
}

func (s *scenario) play(line string) {
	fmt.Fprintln(&s.out, line)
	if line == "" || line[0] == '#' {
		return
	}
	w := words(strings.Fields(line))
	ids := numbers(strings.Join(w[1:], "+"))
	span, _ := time.ParseDuration(w[len(w)-1])
	switch w[0] {
	case "cluster":
		s.begin(ids[0], w)
	case "start":
		s.start(ids[0], w)
	case "kill", "cut", "heal", "stop", "disk", "clock", "stale":
		for _, id := range ids {
			s.direct(s.nodes[id], w, span)
		}
	case "wait":
		s.wait(span)
	case "pause":
		s.now += span
		s.step(core.Tick{})
	case "failover":
		s.failover()
	case "sync":
		s.sync()
	case "load":
		s.printLoad(s.image.TopicByName(w[1]))
	case "clocks":
		for id, n := range s.nodes[1:] {
			s.print("node %d: %+v", id+1, n.verdict)
		}
	case "elections":
		s.print("%+v", s.elections)
	default:
		s.ask(s.request(w, ids))
	}
}

func (s *scenario) direct(n *actor, w words, span time.Duration) {
	switch w[0] {
	case "kill":
		n.killed = true
	case "cut":
		n.cut = true
	case "heal":
		n.cut, n.applied = false, 0
	case "stop":
		n.stopping = true
	case "stale":
		n.applied = s.image.Index()
	case "clock":
		n.offset = span
	case "disk":
		if n.health = (Health{DiskFull: w.has("full")}); w.has("stuck") {
			n.health.LongestSync = time.Millisecond
		}
	}
}

func (s *scenario) request(w words, ids []int32) RequestBody {
	switch w[0] {
	case "create":
		t := NewTopic{Name: w[1], Partitions: w.number("partitions", -1), ReplicationFactor: int16(w.number("replicas", -1))}
		for _, part := range splitList(w.value("assign", "")) {
			t.Assignments = append(t.Assignments, numbers(part))
		}
		return CreateTopics{Topics: []NewTopic{t}}
	case "config":
		if w[1] == "*" {
			return AlterDefaults{Changes: configChanges(w[2:])}
		}
		return AlterConfigs{Topics: []ConfigChanges{{Topic: TopicRef{Name: w[1]}, Changes: configChanges(w[2:])}}}
	case "finalize":
		return FinalizeFeature{Name: FeatureVersion, Level: int16(ids[0])}
	case "retire":
		return RetireNode{NodeID: ids[0], Dead: w.has("dead"), AcceptLoss: w.has("loss"), Cancel: w.has("cancel")}
	}
	name, index, _ := strings.Cut(w[1], "/")
	p := s.image.TopicByName(name).Partitions[numbers(index)[0]]
	refs := []PartitionRef{{p.Topic, p.Index}}
	switch w[0] {
	case "isr":
		return AlterPartitions{p.Leader, s.epoch(p.Leader), []ISRChange{s.isrChange(p, ids, w.number("stale", 0))}}
	case "opened":
		return MarkOpened{p.Leader, s.epoch(p.Leader), refs}
	case "lost":
		return ReportLostReplicas{ids[0], s.epoch(ids[0]), refs}
	case "move":
		return Reassign{Moves: []Move{{refs[0], ids}}, KeepFactor: w.has("keep")}
	case "elect":
		return ElectLeaders{Unclean: w.has("unclean"), Partitions: refs}
	}
	panic("no command " + w[0])
}

func (s *scenario) epoch(node int32) int64 {
	if b := s.image.Broker(node); b != nil {
		return b.Epoch
	}
	return -1
}

func (s *scenario) isrChange(p *Partition, isr []int32, stale int32) ISRChange {
	ch := ISRChange{Topic: p.Topic, Index: p.Index, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.Epoch}
	for _, n := range isr {
		m := ISRMember{n, s.epoch(n)}
		if n == stale {
			m.BrokerEpoch--
		}
		ch.ISR = append(ch.ISR, m)
	}
	return ch
}

func (s *scenario) begin(nodes int32, w words) {
	s.source, s.policy, s.nodes = rand.New(rand.NewPCG(1, 1)), w.value("sync", "always"), []*actor{nil}
	s.image, _ = NewImage().Apply(1, []Record{&Cluster{ID: testID(1)}, &Feature{Name: FeatureVersion, Level: int16(w.number("level", ClusterLevel))}})
	s.quiet = true
	s.failover()
	for id := range nodes {
		s.start(id+1, w)
	}
	s.wait(time.Second)
	s.sync()
	s.wait(6 * time.Second)
	s.quiet, s.elections = false, ElectionCounts{}
}

func (s *scenario) failover() {
	s.generation++
	s.runner = core.NewRunner(NewController(ControllerOptions{Source: s.source, Clustered: true}), s)
	s.step(Lead{Generation: s.generation, Image: s.image})
}

func (s *scenario) start(id int32, w words) {
	if int(id) == len(s.nodes) {
		s.nodes = append(s.nodes, nil)
	}
	s.nodes[id] = new(actor)
	b := Broker{NodeID: id, Directory: testID(byte(id)), Incarnation: NewID(s.source), PreviousEpoch: SameBoot,
		Rack: w.value("rack", ""), Features: SupportedFeatures(), SyncPolicy: s.policy, Fenced: true}
	if w.has("rebooted") {
		b.PreviousEpoch = -1
	}
	req := RegisterBroker{Broker: b, KnownEpoch: max(s.epoch(id), 0)}
	if s.ask(req); s.response == nil {
		s.ask(req) // as if the answer were lost
	}
	s.heartbeat(id)
}

func (s *scenario) wait(span time.Duration) {
	for end := s.now + span; s.now < end; {
		s.now += 100 * time.Millisecond
		for id := 1; id < len(s.nodes) && s.now%(500*time.Millisecond) == 0; id++ {
			s.heartbeat(int32(id))
		}
		if at := s.runner.WakeAt(); at != 0 && at <= s.now {
			s.step(core.Tick{})
		}
	}
}

func (s *scenario) heartbeat(id int32) {
	n := s.nodes[id]
	if n.killed || n.cut || s.image.Retired(id) {
		return
	}
	if n.health.LongestSync > 0 {
		n.health.LongestSync += 500 * time.Millisecond
	}
	h := Heartbeat{id, s.epoch(id), s.image.Index(), (s.now + n.offset).Milliseconds(), n.stopping, n.health}
	if n.applied != 0 {
		h.Applied = n.applied
	}
	s.ask(h)
	n.verdict = s.response.(HeartbeatResponse)
}

func (s *scenario) sync() {
	for b := range s.image.Brokers() {
		req := AlterPartitions{NodeID: b.NodeID, BrokerEpoch: b.Epoch}
		for _, p := range partitionsOf(s.image) {
			joining := filter(without(p.Nodes(), p.ISR...), func(n int32) bool { return s.image.Broker(n).Eligible() })
			if p.Leader == b.NodeID && len(joining) > 0 {
				req.Changes = append(req.Changes, s.isrChange(p, slices.Concat(p.ISR, joining), 0))
			}
		}
		s.ask(req)
	}
}

func (s *scenario) ask(body RequestBody) {
	s.step(Request{Body: body})
	err, _ := s.response.(error)
	switch r := s.response.(type) {
	case []error:
		if len(r) > 0 {
			err = r[0]
		}
	case []TopicResult:
		err = r[0].Err
	}
	if err != nil {
		s.print("%s: %v", asError(err).Code.Message, err)
	}
}

func (s *scenario) step(in core.Input) {
	for s.inputs = append(s.inputs, in); len(s.inputs) > 0; s.inputs = s.inputs[1:] {
		s.runner.Step(s.now, s.inputs[0])
	}
}

func (s *scenario) print(format string, args ...any) {
	if !s.quiet {
		fmt.Fprintf(&s.out, "  "+format+"\n", args...)
	}
}

func (s *scenario) printLoad(t *Topic) {
	replicas, leaders := map[int32]int{}, map[int32]int{}
	for _, p := range t.Partitions {
		leaders[p.Leader]++
		for _, n := range p.Nodes() {
			replicas[n]++
		}
	}
	s.print("replicas %v, leaders %v, min.insync.replicas %d", replicas, leaders, t.MinInSync(t.Partitions[0]))
}

func (s *scenario) Propose(proposal core.Propose) {
	before := s.image
	records, err := DecodeEntry(EncodeEntry(proposal.Records))
	if err == nil {
		s.image, err = before.Apply(before.Index()+2, records) // raft has entries of its own
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.inputs = append(s.inputs, core.Done{Token: proposal.Token, BaseOffset: int64(s.image.Index())})
	for t := range s.image.Topics() {
		for _, p := range t.Partitions {
			old := before.Partition(t.ID, p.Index)
			if broken := brokenInvariant(s.image, t, old, p); broken != "" {
				s.t.Fatalf("%s\n%s: %s\nwas %+v\nis  %+v", s.out.String(), t.Name, broken, old, p)
			}
			if p != old && !t.Internal && !s.quiet {
				s.print("%s/%d %s", t.Name, p.Index, describePartition(p))
			}
		}
	}
}

func describePartition(p *Partition) string {
	text := fmt.Sprintf("replicas %v isr %v elr %v leader %d epoch %d", p.Nodes(), p.ISR, p.ELR, p.Leader, p.LeaderEpoch)
	if p.Target != nil {
		text += fmt.Sprintf(" target %v", p.Target)
	}
	if !p.Opened() {
		text += " unopened"
	}
	return text
}

func (s *scenario) Send(m core.Send) {
	if probe := m.Message.(Probe); s.nodes[probe.NodeID].killed {
		s.inputs = append(s.inputs, Refused{probe})
	}
}

func (s *scenario) Do(duty any) {
	switch duty := duty.(type) {
	case Notice:
		s.print("%v %s %v", duty.Level, duty.Message, duty.Args)
	case ElectionCounts:
		s.elections.Clean += duty.Clean
		s.elections.Unclean += duty.Unclean
	}
}

func (s *scenario) Reply(r core.Reply, _ error) { s.response = r.Response }
func (s *scenario) Append(core.Append)          { panic("append") }

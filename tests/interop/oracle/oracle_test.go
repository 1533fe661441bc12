package oracle

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"
)

var (
	input  = flag.String("experiment", "", "the experiment, as JSON")
	runs   = flag.Int("runs", 1, "number of runs")
	output = flag.String("output", "", "file for the results, one JSON line per run")
)

const (
	nameFormat       = "node-%d.global"
	pushPullInterval = 30 * time.Second
	warmUp           = 30 * time.Second // one reconnect interval
)

type result struct {
	totals
	details
	deliveries
	Changes [][4]any `json:"changes"` // time, observer, subject, whether it is now failed
}

type cluster struct {
	network
	t         *testing.T
	snapshots string // directory
	done      chan struct{}
	lock      sync.Mutex // guards the fields below
	members   map[int]*serf.Serf
	changes   [][4]any
	details   details
}

// member returns the latest process of a node, or nil if it has never started.
func (c *cluster) member(number int) *serf.Serf {
	c.lock.Lock()
	defer c.lock.Unlock()
	return c.members[number]
}

// running returns the members that have not been shut down, by number.
func (c *cluster) running() map[int]*serf.Serf {
	c.lock.Lock()
	members := maps.Clone(c.members)
	c.lock.Unlock()
	maps.DeleteFunc(members, func(_ int, m *serf.Serf) bool { return m.State() == serf.SerfShutdown })
	return members
}

// tags returns the tags of a simulated node.
func tags() map[string]string {
	return map[string]string{
		"role": "nomad", "region": "global", "dc": "dc1", "vsn": "1", "mvn": "1", "build": "1.0.4",
		"raft_vsn": "2", "rpc_addr": "127.0.0.1", "port": "4647",
		"id": fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64()),
	}
}

func (c *cluster) boot(h *host, pushPullInterval time.Duration) *serf.Serf {
	config := serf.DefaultConfig()
	events := make(chan serf.Event, 64)
	if c.isRestarted(h.number) {
		config.SnapshotPath = filepath.Join(c.snapshots, strconv.Itoa(h.number))
		// With a snapshot, Serf drops the events that do not fit in the channel.
		events = make(chan serf.Event, 4096)
	}
	config.NodeName, config.Tags = fmt.Sprintf(nameFormat, h.number), tags()
	config.EventCh, config.EventBuffer, config.DisableCoordinates = events, c.EventBuffer, true
	config.LogOutput, config.Logger = nil, log.New(io.Discard, "", 0)
	config.MemberlistConfig.Transport, config.MemberlistConfig.Logger = h, config.Logger
	config.MemberlistConfig.PushPullInterval = pushPullInterval
	go c.watch(h, events)
	member, err := serf.Create(config)
	if err != nil {
		panic(err)
	}
	c.lock.Lock()
	defer c.lock.Unlock()
	c.members[h.number] = member
	return member
}

// watch records the events of one process until the run ends.
func (c *cluster) watch(h *host, events chan serf.Event) {
	failed := map[string]bool{}
	for {
		select {
		case event := <-events:
			if !h.isDead.Load() {
				c.recordChanges(h, event, failed)
				c.recordDelivery(h, event)
			}
		case <-c.done:
			return
		}
	}
}

// recordChanges records when a member marks another as failed, and when it sees it alive again.
func (c *cluster) recordChanges(h *host, event serf.Event, failed map[string]bool) {
	memberEvent, _ := event.(serf.MemberEvent)
	isFailed := event.EventType() == serf.EventMemberFailed
	for _, member := range memberEvent.Members {
		if isFailed != failed[member.Name] {
			failed[member.Name] = isFailed
			change := [4]any{time.Since(c.start).Seconds(), h.number, numberOf(member), isFailed}
			c.lock.Lock()
			c.changes = append(c.changes, change)
			c.lock.Unlock()
		}
	}
}

func numberOf(member serf.Member) int {
	var number int
	fmt.Sscanf(member.Name, nameFormat, &number)
	return number
}

// exchangeState runs push/pull at a random phase, as in a pool that has been up for a long time.
// memberlist's own timer would not fire during a short run.
func (c *cluster) exchangeState(h *host, m *memberlist.Memberlist) {
	interval := pushPullScale(pushPullInterval, c.Members)
	for wait := rand.N(interval); ; wait = interval {
		time.Sleep(time.Until(h.awake(time.Now().Add(wait))))
		if h.isDead.Load() {
			return
		}
		pushPull(m)
	}
}

func run(t *testing.T, e experiment) result {
	c := &cluster{t: t, snapshots: t.TempDir(), done: make(chan struct{})}
	c.experiment, c.members, c.totals.Kinds = e, map[int]*serf.Serf{}, map[string]int{}
	c.start = time.Now().Add(warmUp)
	var hosts []*host
	var lists []*memberlist.Memberlist
	for number := 1; number <= e.Members; number++ {
		h := c.addHost(number)
		member := c.boot(h, 0) // see exchangeState
		// Members whose tickers start in the same instant would probe and gossip in step for ever.
		// The first probe follows one second later, so it falls in the first second of the run.
		stopTickers(member.Memberlist())
		phase := warmUp - rand.N(time.Second)
		time.AfterFunc(phase, func() { startTickers(member.Memberlist()) })
		hosts, lists = append(hosts, h), append(lists, member.Memberlist())
	}
	time.Sleep(warmUp)
	converge(lists)
	for i, list := range lists {
		if known := c.member(i + 1).NumNodes(); known != e.Members {
			t.Fatalf("node-%d knows %d of %d members", i+1, known, e.Members)
		}
		go c.exchangeState(hosts[i], list)
	}
	for _, f := range e.Faults {
		time.AfterFunc(seconds(f.At), func() { c.inject(f) })
	}
	if e.IsDetailed {
		c.sampleUntilEnd()
	}
	time.Sleep(time.Until(c.start.Add(seconds(e.Duration))))
	for _, member := range c.running() {
		member.Shutdown()
	}
	time.Sleep(time.Hour) // Let every timer expire, so that all goroutines exit.
	close(c.done)
	return result{totals: c.totals, details: c.details, Changes: c.changes}
}

// TestOracle is the entry point, because synctest is only available to tests.
func TestOracle(t *testing.T) {
	var e experiment
	if err := json.Unmarshal([]byte(*input), &e); err != nil {
		t.Fatal(err)
	}
	file, err := os.Create(*output)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	run := run
	if e.Updates != nil {
		run = runUpdates
	}
	for range *runs {
		synctest.Test(t, func(t *testing.T) {
			if err := json.NewEncoder(file).Encode(run(t, e)); err != nil {
				t.Fatal(err)
			}
		})
	}
}

package oracle

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"os"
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
	warmUp           = 30 * time.Second // one reconnect interval, so that Serf's timer has the simulator's phase
)

type result struct {
	totals
	Changes [][4]any `json:"changes"` // time, observer, subject, whether it is now failed
}

type cluster struct {
	network
	members []*serf.Serf
	done    chan struct{}
	lock    sync.Mutex
	changes [][4]any
}

// tags returns the tags of a simulated node.
func tags() map[string]string {
	return map[string]string{
		"role": "nomad", "region": "global", "dc": "dc1", "vsn": "1", "mvn": "1", "build": "1.0.4",
		"raft_vsn": "2", "rpc_addr": "127.0.0.1", "port": "4647",
		"id": fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64()),
	}
}

func (c *cluster) boot(t *testing.T, h *host) *serf.Serf {
	events := make(chan serf.Event, 64)
	config := serf.DefaultConfig()
	config.NodeName, config.Tags = fmt.Sprintf(nameFormat, h.number), tags()
	config.EventCh, config.DisableCoordinates = events, true
	config.LogOutput, config.Logger = nil, log.New(io.Discard, "", 0)
	config.MemberlistConfig.Transport, config.MemberlistConfig.Logger = h, config.Logger
	config.MemberlistConfig.PushPullInterval = 0 // see exchangeState
	go c.watch(h, events)
	member, err := serf.Create(config)
	if err != nil {
		t.Fatal(err)
	}
	return member
}

// watch records when a member marks another as failed, and when it sees it alive again.
func (c *cluster) watch(h *host, events chan serf.Event) {
	failed := map[string]bool{}
	for {
		select {
		case event := <-events:
			isFailed := event.EventType() == serf.EventMemberFailed
			for _, member := range event.(serf.MemberEvent).Members {
				if isFailed != failed[member.Name] && !h.isDead.Load() {
					failed[member.Name] = isFailed
					var subject int
					fmt.Sscanf(member.Name, nameFormat, &subject)
					c.lock.Lock()
					change := [4]any{time.Since(c.start).Seconds(), h.number, subject, isFailed}
					c.changes = append(c.changes, change)
					c.lock.Unlock()
				}
			}
		case <-c.done:
			return
		}
	}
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

// inject schedules what a fault does to the processes. The network applies the rest.
func (c *cluster) inject(f fault) {
	for _, number := range f.Nodes {
		member := c.members[number-1]
		switch f.Kind {
		case "kill":
			time.AfterFunc(seconds(f.At), func() { member.Shutdown() })
		case "pause":
			time.AfterFunc(seconds(f.At), func() { stopTickers(member.Memberlist()) })
			time.AfterFunc(seconds(f.At+f.Length), func() { startTickers(member.Memberlist()) })
		}
	}
}

func run(t *testing.T, e experiment) result {
	c := &cluster{done: make(chan struct{})}
	c.experiment, c.hosts, c.totals.Kinds = e, map[string]*host{}, map[string]int{}
	var hosts []*host
	var lists []*memberlist.Memberlist
	for number := 1; number <= e.Members; number++ {
		h := &host{
			net:     &c.network,
			number:  number,
			addr:    &net.UDPAddr{IP: net.IP{10, 0, byte(number >> 8), byte(number)}, Port: 4648},
			packets: make(chan *memberlist.Packet, 512),
			streams: make(chan net.Conn, 128),
		}
		member := c.boot(t, h)
		// Members whose tickers start in the same instant would probe and gossip in step for ever.
		// The first probe follows one second later, so it falls in the first second of the run.
		stopTickers(member.Memberlist())
		phase := warmUp - rand.N(time.Second)
		time.AfterFunc(phase, func() { startTickers(member.Memberlist()) })
		c.hosts[h.addr.String()], c.members = h, append(c.members, member)
		hosts, lists = append(hosts, h), append(lists, member.Memberlist())
	}
	time.Sleep(warmUp)
	c.start = time.Now()
	converge(lists)
	for i, member := range c.members {
		if member.NumNodes() != e.Members {
			t.Fatalf("node-%d knows %d of %d members", i+1, member.NumNodes(), e.Members)
		}
		go c.exchangeState(hosts[i], lists[i])
	}
	for _, f := range e.Faults {
		c.inject(f)
	}
	time.Sleep(seconds(e.Duration))
	for _, member := range c.members {
		member.Shutdown()
	}
	time.Sleep(time.Hour) // Let every timer expire, so that all goroutines exit.
	close(c.done)
	return result{c.totals, c.changes}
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
	for range *runs {
		synctest.Test(t, func(t *testing.T) {
			if err := json.NewEncoder(file).Encode(run(t, e)); err != nil {
				t.Fatal(err)
			}
		})
	}
}

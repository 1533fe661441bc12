package oracle

import (
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

// deliveries mirrors the fields of Run in runs.py that only an experiment with updates fills.
type deliveries struct {
	Delays       map[int]int `json:"delays,omitempty"` // deliveries by their delay in milliseconds
	UpdateDepths []int       `json:"update_depths,omitempty"`
}

// ledger records when each update was sent, and how long its deliveries took.
type ledger struct {
	sync.Mutex
	deliveries
	sent []time.Time
}

// update is a message that starts with its number.
type update []byte

func (u update) Invalidates(memberlist.Broadcast) bool { return false }
func (u update) Message() []byte                       { return u }
func (u update) Finished()                             {}
func (u update) UniqueBroadcast()                      {}

// application is a memberlist.Delegate that relays each update that is new to it.
type application struct {
	ledger *ledger // Its lock also guards held.
	held   []byte  // a bit for each update
	queue  memberlist.TransmitLimitedQueue
	meta   []byte
	state  []byte // shared by all members, and empty if the application has no state
}

// take marks an update as held, and returns whether it is new.
func (a *application) take(number int, isDelivery bool) bool {
	a.ledger.Lock()
	defer a.ledger.Unlock()
	if a.held[number/8]>>(number%8)&1 == 1 {
		return false
	}
	a.held[number/8] |= 1 << (number % 8)
	if isDelivery {
		a.ledger.Delays[int(time.Since(a.ledger.sent[number]).Milliseconds())+1]++
	}
	return true
}

func (a *application) NodeMeta(int) []byte { return a.meta }

func (a *application) NotifyMsg(message []byte) {
	if a.take(int(binary.BigEndian.Uint32(message)), true) {
		a.queue.QueueBroadcast(update(slices.Clone(message)))
	}
}

func (a *application) GetBroadcasts(overhead, limit int) [][]byte {
	return a.queue.GetBroadcasts(overhead, limit)
}

func (a *application) LocalState(bool) []byte {
	a.ledger.Lock()
	defer a.ledger.Unlock()
	state := slices.Clone(a.state)
	copy(state, a.held)
	return state
}

func (a *application) MergeRemoteState(state []byte, _ bool) {
	for number := range 8 * len(a.held) {
		if state[number/8]>>(number%8)&1 == 1 {
			a.take(number, true)
		}
	}
}

func randomBytes(count int) []byte {
	data := make([]byte, count)
	for i := range data {
		data[i] = byte(rand.Uint32())
	}
	return data
}

// randomText returns text of 64 different characters, like the metadata of a simulated node.
func randomText(count int) []byte {
	text := randomBytes(count)
	for i := range text {
		text[i] = '0' + text[i]%64
	}
	return text
}

// runUpdates runs plain memberlist, whose random members send updates at even intervals.
func runUpdates(t *testing.T, e experiment) result {
	c := &cluster{t: t}
	c.experiment, c.start = e, time.Now().Add(time.Second)
	load, count := e.Updates, int(e.Updates.Rate*e.Updates.Length)
	book := &ledger{deliveries: deliveries{Delays: map[int]int{}}}
	state := randomBytes(load.State)
	var hosts []*host
	var applications []*application
	var lists []*memberlist.Memberlist
	for number := 1; number <= e.Members; number++ {
		h := c.addHost(number)
		a := &application{ledger: book, held: make([]byte, count/8+1), state: state}
		a.meta = randomText(load.Metadata)
		config := memberlist.DefaultLANConfig()
		config.Name, config.Transport, config.Delegate = fmt.Sprintf(nameFormat, number), h, a
		config.Logger, config.PushPullInterval = log.New(io.Discard, "", 0), 0 // see exchangeState
		config.RetransmitMult, a.queue.RetransmitMult = load.RetransmitMult, load.RetransmitMult
		a.queue.NumNodes = func() int { return e.Members }
		list, err := memberlist.Create(config)
		if err != nil {
			t.Fatal(err)
		}
		stopTickers(list)
		hosts, applications, lists = append(hosts, h), append(applications, a), append(lists, list)
	}
	converge(lists)
	for _, list := range lists {
		time.AfterFunc(rand.N(time.Second), func() { startTickers(list) }) // see run
	}
	time.Sleep(time.Until(c.start))
	for i, list := range lists {
		go c.exchangeState(hosts[i], list)
	}
	for number := range count {
		time.AfterFunc(seconds(float64(number)/load.Rate), func() {
			sender := applications[rand.N(e.Members)]
			message := append(binary.BigEndian.AppendUint32(nil, uint32(number)), randomBytes(load.Size-4)...)
			book.Lock()
			book.sent = append(book.sent, time.Now())
			book.Unlock()
			sender.take(number, false)
			sender.queue.QueueBroadcast(update(message))
		})
	}
	for time.Since(c.start) < seconds(e.Duration) {
		time.Sleep(sampleInterval)
		deepest := 0
		for _, a := range applications {
			deepest = max(deepest, a.queue.NumQueued())
		}
		book.UpdateDepths = append(book.UpdateDepths, deepest)
	}
	for _, list := range lists {
		list.Shutdown()
	}
	time.Sleep(time.Hour) // Let every timer expire, so that all goroutines exit.
	return result{totals: c.totals, deliveries: book.deliveries}
}

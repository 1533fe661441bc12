// A member of plain memberlist with the load that a scenario can describe. It relays every update
// that is new to it. Build it as memberlist-node, and run it only in an isolated network namespace.
package main

import (
	"crypto/rand"
	"encoding/base64"
	"flag"
	"log"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

type update []byte

func (u update) Invalidates(memberlist.Broadcast) bool { return false }
func (u update) Message() []byte                       { return u }
func (u update) Finished()                             {}
func (u update) UniqueBroadcast()                      {}

type application struct {
	seen        sync.Map
	queue       memberlist.TransmitLimitedQueue
	meta, state []byte
}

func (a *application) NodeMeta(int) []byte           { return a.meta }
func (a *application) LocalState(bool) []byte        { return a.state }
func (a *application) MergeRemoteState([]byte, bool) {}

func (a *application) NotifyMsg(message []byte) {
	if _, isKnown := a.seen.LoadOrStore([8]byte(message), true); !isKnown {
		a.queue.QueueBroadcast(update(slices.Clone(message)))
	}
}

func (a *application) GetBroadcasts(overhead, limit int) [][]byte {
	return a.queue.GetBroadcasts(overhead, limit)
}

func randomBytes(count int) []byte {
	data := make([]byte, count)
	rand.Read(data)
	return data
}

func main() {
	config := memberlist.DefaultLANConfig()
	flag.StringVar(&config.Name, "name", config.Name, "member name")
	flag.StringVar(&config.BindAddr, "bind", "127.0.0.1", "IP address to listen on")
	seeds := flag.String("join", "", "comma-separated addresses of members to join")
	nodes := flag.Int("nodes", 1, "size of the pool, for the retransmit limit of updates")
	metadata := flag.Int("metadata", 0, "bytes of metadata")
	state := flag.Int("state", 0, "bytes of state in a push/pull")
	rejoin := flag.Duration("rejoin", 0, "interval at which to join again")
	every := flag.Duration("update-every", 0, "interval at which to send an update")
	size := flag.Int("update-size", 100, "bytes of an update")
	flag.Parse()

	a := &application{state: randomBytes(*state)}
	a.meta = []byte(base64.StdEncoding.EncodeToString(randomBytes(*metadata)))[:*metadata]
	a.queue.RetransmitMult, a.queue.NumNodes = config.RetransmitMult, func() int { return *nodes }
	config.Delegate = a
	list, err := memberlist.Create(config)
	if err != nil {
		log.Fatal(err)
	}
	rejoins, updates := time.Tick(*rejoin), time.Tick(*every) // An interval of 0 never ticks.
	list.Join(strings.Split(*seeds, ","))
	for {
		select {
		case <-rejoins:
			list.Join(strings.Split(*seeds, ","))
		case <-updates:
			a.NotifyMsg(randomBytes(*size))
		}
	}
}

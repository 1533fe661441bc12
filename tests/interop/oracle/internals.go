package oracle

import (
	"reflect"
	"time"
	"unsafe"

	"github.com/hashicorp/memberlist"
)

// memberlist has no public way to start converged or to pause, so the oracle calls these private
// functions. Check their signatures when go.mod moves to another version.

// alive has the layout of memberlist's type of that name.
type alive struct {
	Incarnation uint32
	Node        string
	Addr        []byte
	Port        uint16
	Meta        []byte
	Vsn         []uint8
}

//go:linkname aliveNode github.com/hashicorp/memberlist.(*Memberlist).aliveNode
func aliveNode(m *memberlist.Memberlist, a *alive, notify chan struct{}, bootstrap bool)

//go:linkname startTickers github.com/hashicorp/memberlist.(*Memberlist).schedule
func startTickers(m *memberlist.Memberlist)

//go:linkname stopTickers github.com/hashicorp/memberlist.(*Memberlist).deschedule
func stopTickers(m *memberlist.Memberlist)

//go:linkname pushPull github.com/hashicorp/memberlist.(*Memberlist).pushPull
func pushPull(m *memberlist.Memberlist)

//go:linkname pushPullScale github.com/hashicorp/memberlist.pushPullScale
func pushPullScale(interval time.Duration, members int) time.Duration

// broadcastsOf returns memberlist's own queue, whose depth it does not publish.
func broadcastsOf(m *memberlist.Memberlist) *memberlist.TransmitLimitedQueue {
	field := reflect.ValueOf(m).Elem().FieldByName("broadcasts")
	return *(**memberlist.TransmitLimitedQueue)(unsafe.Pointer(field.UnsafeAddr()))
}

// converge gives every member the complete member list, with no broadcasts pending.
func converge(lists []*memberlist.Memberlist) {
	var roster []*alive
	for _, m := range lists {
		n := m.LocalNode()
		versions := []uint8{n.PMin, n.PMax, n.PCur, n.DMin, n.DMax, n.DCur}
		roster = append(roster, &alive{1, n.Name, n.Addr, n.Port, n.Meta, versions})
	}
	for i, m := range lists {
		for j, other := range roster {
			if i != j {
				aliveNode(m, other, nil, false)
			}
		}
		broadcastsOf(m).Reset()
	}
}

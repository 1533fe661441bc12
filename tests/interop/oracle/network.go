// Package oracle runs unmodified memberlist and Serf in virtual time, using testing/synctest.
// It opens no socket: this file is the network, and addresses are only map keys.
package oracle

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	latencyMin = 200 * time.Microsecond
	latencyMax = 800 * time.Microsecond
	// Linux's retransmission timeouts, before and after it has measured the round trip.
	handshakeTimeout = time.Second
	segmentTimeout   = 200 * time.Millisecond
)

var errRefused = errors.New("connection refused")

// experiment, fault and updates mirror the classes in runs.py. Times are in seconds.
type experiment struct {
	Members        int
	Duration, Loss float64
	Faults         []fault
	EventBuffer    int  `json:"event_buffer"`
	IsDetailed     bool `json:"is_detailed"`
	Updates        *updates
}

type updates struct {
	Rate, Length          float64
	Size, Metadata, State int
	RetransmitMult        int `json:"retransmit_mult"`
}

type fault struct {
	Kind       string
	At, Length float64
	Nodes      []int // numbered from 1
	To         []int
	Count      int
}

// network delivers packets according to a fault schedule that is known in advance.
type network struct {
	experiment
	traffic
	hosts sync.Map // the latest *host at each address
	start time.Time
}

// addHost connects a new process to the network, in place of any earlier one with its number.
func (n *network) addHost(number int) *host {
	h := &host{
		net:     n,
		number:  number,
		addr:    addressOf(number),
		packets: make(chan *memberlist.Packet, 512),
		streams: make(chan net.Conn, 128),
	}
	n.hosts.Store(h.addr.String(), h)
	return h
}

func (n *network) hostAt(addr string) *host {
	h, _ := n.hosts.Load(addr)
	return h.(*host)
}

func addressOf(number int) *net.UDPAddr {
	return &net.UDPAddr{IP: net.IP{10, 0, byte(number >> 8), byte(number)}, Port: 4648}
}

func seconds(count float64) time.Duration { return time.Duration(count * float64(time.Second)) }

func latency() time.Duration { return latencyMin + rand.N(latencyMax-latencyMin) }

// active returns the end of a fault of this kind that affects a host at a time, if there is one.
func (n *network) active(kind string, h *host, at time.Time) (time.Time, bool) {
	for _, f := range n.Faults {
		begin, end := n.start.Add(seconds(f.At)), n.start.Add(seconds(f.At+f.Length))
		if f.Kind == kind && !at.Before(begin) && at.Before(end) && slices.Contains(f.Nodes, h.number) {
			return end, true
		}
	}
	return time.Time{}, false
}

func (n *network) drops(from, to *host, at time.Time) bool {
	_, fromIsCut := n.active("partition", from, at)
	_, toIsCut := n.active("partition", to, at)
	return fromIsCut != toIsCut || rand.Float64() < n.Loss
}

// segment returns when a TCP segment arrives. Each loss costs a timeout, which then doubles.
func (n *network) segment(from, to *host, sent time.Time, timeout time.Duration) time.Time {
	for ; timeout < time.Hour && n.drops(from, to, sent); timeout *= 2 {
		sent = sent.Add(timeout)
	}
	return sent.Add(latency())
}

// host is one member's memberlist.NodeAwareTransport.
type host struct {
	net     *network
	number  int
	addr    *net.UDPAddr
	packets chan *memberlist.Packet
	streams chan net.Conn
	isDead  atomic.Bool
}

// awake returns when the process handles an event. After a pause, events keep their order.
func (h *host) awake(at time.Time) time.Time {
	if end, isPaused := h.net.active("pause", h, at); isPaused {
		return end.Add(at.Sub(h.net.start) / 100_000)
	}
	return at
}

func (h *host) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return h.addr.IP, h.addr.Port, nil
}
func (h *host) PacketCh() <-chan *memberlist.Packet { return h.packets }
func (h *host) StreamCh() <-chan net.Conn           { return h.streams }
func (h *host) Shutdown() error                     { h.isDead.Store(true); return nil }
func (h *host) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return h.WriteTo(b, a.Addr)
}
func (h *host) DialAddressTimeout(a memberlist.Address, t time.Duration) (net.Conn, error) {
	return h.DialTimeout(a.Addr, t)
}

func (h *host) WriteTo(b []byte, addr string) (time.Time, error) {
	now, to := time.Now(), h.net.hostAt(addr)
	if h.isDead.Load() {
		return now, nil
	}
	h.net.countPacket(b)
	if sent := h.awake(now); !h.net.drops(h, to, sent) {
		data := slices.Clone(b)
		time.AfterFunc(to.awake(sent.Add(latency())).Sub(now), func() {
			select {
			case to.packets <- &memberlist.Packet{Buf: data, From: h.addr, Timestamp: time.Now()}:
			default: // The socket buffer is full.
			}
		})
	}
	return now, nil
}

func (h *host) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if h.isDead.Load() {
		return nil, net.ErrClosed
	}
	n, to := h.net, h.net.hostAt(addr)
	n.countDial()
	syn := n.segment(h, to, time.Now(), handshakeTimeout)
	handshake := time.Until(n.segment(to, h, syn, handshakeTimeout))
	time.Sleep(min(handshake, timeout))
	if handshake > timeout {
		return nil, os.ErrDeadlineExceeded
	}
	if to.isDead.Load() {
		return nil, errRefused
	}
	ours := &conn{host: h, wake: make(chan struct{}, 1)}
	theirs := &conn{host: to, wake: make(chan struct{}, 1), peer: ours}
	ours.peer = theirs
	time.AfterFunc(time.Until(to.awake(time.Now())), func() {
		select {
		case to.streams <- theirs:
		default: // The accept queue is full.
		}
	})
	return ours, nil
}

type chunk struct {
	data    []byte // nil at the end of the stream
	arrival time.Time
}

// conn is one end of a TCP connection. Writes never block.
type conn struct {
	host     *host
	peer     *conn
	wake     chan struct{}
	mu       sync.Mutex
	inbox    []chunk
	deadline time.Time
}

func (c *conn) send(data []byte) {
	p := c.peer
	arrival := c.host.net.segment(c.host, p.host, c.host.awake(time.Now()), segmentTimeout)
	p.mu.Lock()
	p.inbox = append(p.inbox, chunk{data, p.host.awake(arrival)})
	p.mu.Unlock()
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

func (c *conn) Write(b []byte) (int, error) {
	if c.host.isDead.Load() {
		return 0, net.ErrClosed
	}
	c.host.net.countWrite(b)
	c.send(append([]byte{}, b...))
	return len(b), nil
}

func (c *conn) Read(b []byte) (int, error) {
	for {
		count, wait, err := c.tryRead(b)
		if wait == 0 {
			return count, err
		}
		select {
		case <-c.wake:
		case <-time.After(wait):
		}
	}
}

// tryRead reads the data that has arrived, or returns how long to wait for more.
func (c *conn) tryRead(b []byte) (int, time.Duration, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wait := time.Until(c.deadline) // memberlist always sets one
	if wait <= 0 {
		return 0, 0, os.ErrDeadlineExceeded
	}
	if len(c.inbox) == 0 {
		return 0, wait, nil
	}
	first := &c.inbox[0]
	if travel := time.Until(first.arrival); travel > 0 {
		return 0, min(wait, travel), nil
	}
	if first.data == nil {
		return 0, 0, io.EOF
	}
	count := copy(b, first.data)
	if first.data = first.data[count:]; len(first.data) == 0 {
		c.inbox = c.inbox[1:]
	}
	return count, 0, nil
}

func (c *conn) Close() error         { c.send(nil); return nil }
func (c *conn) LocalAddr() net.Addr  { return c.host.addr }
func (c *conn) RemoteAddr() net.Addr { return c.peer.host.addr }
func (c *conn) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return nil
}
func (c *conn) SetReadDeadline(t time.Time) error { return c.SetDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error  { return nil }

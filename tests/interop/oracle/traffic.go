package oracle

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"sync"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Message types, from memberlist's net.go.
const (
	pushPullType = 6
	compoundType = 7
	compressType = 9
	checksumType = 12
)

var kindNames = map[byte]string{
	0: "ping", 1: "indirect-ping", 2: "ack", 3: "suspect", 4: "alive", 5: "dead",
	pushPullType: "push-pull", 8: "user", 11: "nack",
}

// totals is the traffic of a run, under the names that the simulator uses.
type totals struct {
	Messages      int            `json:"messages"` // UDP packets and TCP connections
	Bytes         int            `json:"bytes"`
	PushPullBytes int            `json:"push_pull_bytes"`
	Kinds         map[string]int `json:"kinds"`
}

type traffic struct {
	mu     sync.Mutex
	totals totals
	reader lzw.Reader
}

func (t *traffic) countDial() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.totals.Messages++
}

func (t *traffic) countPacket(data []byte) {
	t.countDial()
	t.countWrite(data)
}

func (t *traffic) countWrite(data []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.totals.Bytes += len(data)
	if t.totals.Kinds != nil { // Without this work, the CPU time is that of memberlist.
		t.countKinds(data, len(data))
	}
}

func (t *traffic) countKinds(message []byte, wireSize int) {
	switch kind, body := message[0], message[1:]; kind {
	case checksumType:
		t.countKinds(body[4:], wireSize)
	case compressType:
		t.countKinds(t.decompress(body), wireSize)
	case compoundType:
		count := int(body[0])
		parts := body[1+2*count:]
		for i := range count {
			length := binary.BigEndian.Uint16(body[1+2*i:])
			t.countKinds(parts[:length], wireSize)
			parts = parts[length:]
		}
	case pushPullType:
		t.totals.PushPullBytes += wireSize
		fallthrough
	default:
		t.totals.Kinds[kindNames[kind]]++
	}
}

func (t *traffic) decompress(body []byte) []byte {
	var wrapper struct{ Buf []byte }
	codec.NewDecoderBytes(body, &codec.MsgpackHandle{}).MustDecode(&wrapper)
	t.reader.Reset(bytes.NewReader(wrapper.Buf), lzw.LSB, 8)
	var plain bytes.Buffer
	if _, err := plain.ReadFrom(&t.reader); err != nil {
		panic(err)
	}
	return plain.Bytes()
}

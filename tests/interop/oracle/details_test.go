package oracle

import (
	"maps"
	"strconv"
	"time"

	"github.com/hashicorp/serf/serf"
)

const sampleInterval = 100 * time.Millisecond

// details mirrors the fields of Run in runs.py that only a detailed experiment fills.
type details struct {
	Deliveries   [][4]any  `json:"deliveries,omitempty"` // time, observer, kind, subject
	Depths       [][3]int  `json:"depths,omitempty"`     // broadcasts, intents, events
	Returns      []float64 `json:"returns,omitempty"`
	WrongEntries int       `json:"wrong_entries"`
}

// recordDelivery records a member event or user event that Serf delivered to its application.
func (c *cluster) recordDelivery(h *host, event serf.Event) {
	now := time.Since(c.start).Seconds()
	if !c.IsDetailed || now <= 0 {
		return
	}
	var subject int
	switch event := event.(type) {
	case serf.MemberEvent:
		subject = numberOf(event.Members[0]) // Only coalesced events have several members.
	case serf.UserEvent:
		subject, _ = strconv.Atoi(string(event.Payload))
	}
	delivery := [4]any{now, h.number, event.EventType().String(), subject}
	c.lock.Lock()
	defer c.lock.Unlock()
	c.details.Deliveries = append(c.details.Deliveries, delivery)
}

// recordReturn records that a call of Leave or SetTags has returned.
func (c *cluster) recordReturn() {
	c.lock.Lock()
	defer c.lock.Unlock()
	c.details.Returns = append(c.details.Returns, time.Since(c.start).Seconds())
}

// sampleUntilEnd records the greatest depth of each queue in the middle of every sample interval,
// and checks the member lists after the last one.
func (c *cluster) sampleUntilEnd() {
	for at := sampleInterval / 2; at < seconds(c.Duration); at += sampleInterval {
		time.Sleep(time.Until(c.start.Add(at)))
		var deepest [3]int
		for _, member := range c.running() {
			stats := member.Stats()
			intents, _ := strconv.Atoi(stats["intent_queue"])
			events, _ := strconv.Atoi(stats["event_queue"])
			for i, depth := range [3]int{broadcastsOf(member.Memberlist()).NumQueued(), intents, events} {
				deepest[i] = max(deepest[i], depth)
			}
		}
		c.details.Depths = append(c.details.Depths, deepest)
	}
	c.details.WrongEntries = c.countWrongEntries()
}

// countWrongEntries counts, over all member lists, the running nodes that are not listed as alive
// with their current tags, and the stopped nodes that are listed as anything but left.
func (c *cluster) countWrongEntries() int {
	running, wrong := c.running(), 0
	for _, observer := range running {
		wrong += len(running)
		for _, entry := range observer.Members() {
			subject, isRunning := running[numberOf(entry)]
			if !isRunning && entry.Status != serf.StatusLeft {
				wrong++
			}
			if isRunning && entry.Status == serf.StatusAlive && maps.Equal(entry.Tags, subject.LocalMember().Tags) {
				wrong--
			}
		}
	}
	return wrong
}

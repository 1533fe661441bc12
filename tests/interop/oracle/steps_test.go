package oracle

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/serf/serf"
)

// joinSeeds are the nodes that a starting node joins, as in a scenario.
var joinSeeds = []int{1, 2, 3}

// inject does to the processes what the scenario step of the same name does, and returns when
// all have finished. The network applies partitions, and the delays of a pause.
func (c *cluster) inject(f fault) {
	var group sync.WaitGroup
	for _, number := range f.Nodes {
		group.Go(func() {
			if err := c.act(f, number); err != nil {
				c.t.Errorf("%s node-%d: %v", f.Kind, number, err)
			}
		})
	}
	group.Wait()
	if f.Kind == "leave" { // The step stops its nodes when the last one has left.
		for _, number := range f.Nodes {
			c.member(number).Shutdown()
		}
	}
}

func (c *cluster) act(f fault, number int) error {
	member := c.member(number)
	switch f.Kind {
	case "partition":
		return nil
	case "kill":
		return member.Shutdown()
	case "pause":
		stopTickers(member.Memberlist())
		time.Sleep(seconds(f.Length))
		startTickers(member.Memberlist())
		return nil
	case "leave":
		defer c.recordReturn()
		return member.Leave()
	case "start":
		return join(c.boot(c.addHost(number), pushPullInterval), joinSeeds)
	case "restart":
		member.Shutdown()
		return join(c.boot(c.addHost(number), pushPullInterval), joinSeeds)
	case "wipe": // A restart without a snapshot or a join address.
		member.Shutdown()
		c.boot(c.addHost(number), pushPullInterval)
		return nil
	case "join":
		return join(member, f.To)
	case "tags":
		defer c.recordReturn()
		return changeTags(member)
	case "event":
		return sendEvents(member, f)
	}
	return fmt.Errorf("unknown kind of fault")
}

// join joins a member to other nodes. Like a simulated node, one that is alone skips old events.
func join(member *serf.Serf, numbers []int) error {
	var addresses []string
	for _, number := range numbers {
		addresses = append(addresses, addressOf(number).String())
	}
	_, err := member.Join(addresses, member.NumNodes() == 1)
	return err
}

// changeTags adds a tag. A timeout is a result, not an error: the tag spreads anyway.
func changeTags(member *serf.Serf) error {
	changed := maps.Clone(member.LocalMember().Tags)
	changed["color"] = "green"
	err := member.SetTags(changed)
	if err != nil && err.Error() == "timeout waiting for update broadcast" {
		return nil
	}
	return err
}

// sendEvents sends events at even intervals. The payload of each is its number.
func sendEvents(member *serf.Serf, f fault) error {
	for number := range f.Count {
		if err := member.UserEvent("deploy", []byte(strconv.Itoa(number)), false); err != nil {
			return err
		}
		time.Sleep(seconds(f.Length / float64(f.Count)))
	}
	return nil
}

// isRestarted returns whether a node needs a snapshot file.
func (c *cluster) isRestarted(number int) bool {
	return slices.ContainsFunc(c.Faults, func(f fault) bool {
		return f.Kind == "restart" && slices.Contains(f.Nodes, number)
	})
}

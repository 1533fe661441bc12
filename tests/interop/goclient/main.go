// Goclient calls one agent through HashiCorp's client library and prints the results.
//
// Usage: goclient ADDRESS OTHER NODE
//
// ADDRESS is the URL of an agent's HTTP API, OTHER the gossip address of a server to join, and NODE
// the id of a client node. The output is one JSON object: the name of each call, and either its value
// or its error.
package main

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"sort"
	"strings"
	"time"

	"github.com/hashicorp/nomad/api"
)

type outcome struct {
	Value any    `json:"value"`
	Error string `json:"error"`
}

type outcomes map[string]outcome

func (found outcomes) add(name string, value any, err error) {
	text := ""
	if err != nil {
		value, text = nil, err.Error()
	}
	found[name] = outcome{value, text}
}

func main() {
	client, err := api.NewClient(&api.Config{Address: os.Args[1]})
	if err != nil {
		panic(err)
	}
	found := outcomes{}
	aboutAgent(found, client.Agent(), os.Args[2])
	aboutRegion(found, client, os.Args[3])
	aboutProcess(found, client.Agent())
	aboutSnapshots(found, client.Operator())
	if err := json.NewEncoder(os.Stdout).Encode(found); err != nil {
		panic(err)
	}
}

func aboutAgent(found outcomes, agent *api.Agent, other string) {
	self, err := agent.Self()
	found.add("self", self, err)
	name, err := agent.NodeName()
	found.add("node name", name, err)
	region, err := agent.Region()
	found.add("region", region, err)
	datacenter, err := agent.Datacenter()
	found.add("datacenter", datacenter, err)

	members, err := agent.Members()
	names := []string{}
	if err == nil {
		sort.Sort(api.AgentMembersNameSort(members.Members))
		for _, member := range members.Members {
			names = append(names, member.Name)
		}
	}
	found.add("members", names, err)

	joined, err := agent.Join("nope")
	found.add("join nope", joined, err)
	joined, err = agent.Join(other)
	found.add("join other", joined, err)
	found.add("force-leave nope", nil, agent.ForceLeave("nope"))

	servers, err := agent.Servers()
	found.add("servers", servers, err)
	found.add("set servers", nil, agent.SetServers(servers))
	health, err := agent.Health()
	found.add("health", health, err)
}

func aboutRegion(found outcomes, client *api.Client, node string) {
	leader, err := client.Status().Leader()
	found.add("leader", leader, err)
	peers, err := client.Status().Peers()
	found.add("peers", peers, err)
	regions, err := client.Regions().List()
	found.add("regions", regions, err)

	nodes, _, err := client.Nodes().List(nil)
	found.add("nodes", nodes, err)
	info, _, err := client.Nodes().Info(node, nil)
	found.add("node", info, err)
	stats, err := client.Nodes().Stats(node, nil)
	found.add("node stats", stats, err)

	raft, err := client.Operator().RaftGetConfiguration(nil)
	found.add("raft", raft, err)
	autopilot, _, err := client.Operator().AutopilotGetConfiguration(nil)
	found.add("autopilot", autopilot, err)
	jobs, _, err := client.Jobs().List(nil)
	found.add("jobs", jobs, err)
}

// aboutSnapshots saves the state of the servers and restores it. The library checks what it reads
// against the checksum in the answer's header.
func aboutSnapshots(found outcomes, operator *api.Operator) {
	snapshot, err := operator.Snapshot(nil)
	if err != nil {
		found.add("snapshot", nil, err)
		return
	}
	data, err := io.ReadAll(snapshot)
	found.add("snapshot", data, err)
	meta, err := operator.SnapshotRestore(bytes.NewReader(data), nil)
	found.add("restore", meta, err)
	meta, err = operator.SnapshotRestore(strings.NewReader("nonsense"), nil)
	found.add("restore nonsense", meta, err)
}

func aboutProcess(found outcomes, agent *api.Agent) {
	host, err := agent.Host("leader", "", nil)
	found.add("host", host, err)
	line, err := firstDebugLine(agent)
	found.add("monitor", line, err)

	options := api.PprofOptions{Seconds: 1}
	profile, err := agent.CPUProfile(options, nil)
	found.add("profile", profile, err)
	trace, err := agent.Trace(options, nil)
	found.add("trace", trace, err)
	heap, err := agent.Lookup("heap", options, nil)
	found.add("heap", heap, err)
	invalid, err := agent.Lookup("invalid", options, nil)
	found.add("invalid profile", invalid, err)
}

// firstDebugLine follows the log until the first debug line, which its own request triggers.
func firstDebugLine(agent *api.Agent) (string, error) {
	stop := make(chan struct{})
	defer close(stop)
	options := &api.QueryOptions{Params: map[string]string{"log_level": "debug"}}
	frames, failed := agent.Monitor(stop, options)
	deadline := time.After(20 * time.Second)
	next := time.NewTicker(100 * time.Millisecond)
	defer next.Stop()
	text := ""
	for {
		select {
		case frame, open := <-frames:
			if !open {
				return text, <-failed
			}
			text += string(frame.Data)
			if at := strings.Index(text, "[DEBUG]"); at >= 0 {
				return text[at:], nil
			}
		case err := <-failed:
			return text, err
		case <-next.C:
			if _, err := agent.Self(); err != nil {
				return text, err
			}
		case <-deadline:
			return text, nil
		}
	}
}

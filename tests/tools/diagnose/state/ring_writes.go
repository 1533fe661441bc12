// Reads rings from standard input, and prints whether none, some or all of their writes fail.
//
// A ring is a line such as "3 true AL AD R": the replication factor, zone awareness, and the
// ingesters of each zone (Active, Leaving, Dead or Read-only). The two results that are appended
// are for distributors with and without spare ingesters.
package main

import (
	"bufio"
	"context"
	"fmt"
	"math/rand"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-kit/log"
	"github.com/grafana/dskit/kv/consul"
	"github.com/grafana/dskit/ring"
	"github.com/grafana/dskit/services"
)

// Enough for every order of a few ingesters to occur on the ring.
const tokensPerIngester = 512

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func describe(zones []string) *ring.Desc {
	desc, random := ring.NewDesc(), rand.New(rand.NewSource(1))
	for zone, states := range zones {
		for number, state := range states {
			id := fmt.Sprintf("%d-%d", zone, number)
			one := ring.InstanceDesc{Id: id, Addr: id, Zone: strconv.Itoa(zone), Timestamp: time.Now().Unix()}
			switch state {
			case 'L':
				one.State = ring.LEAVING
			case 'D':
				one.Timestamp = 1
			case 'R':
				one.ReadOnly, one.ReadOnlyUpdatedTimestamp = true, 1
			}
			for range tokensPerIngester {
				one.Tokens = append(one.Tokens, random.Uint32())
			}
			slices.Sort(one.Tokens)
			desc.Ingesters[id] = one
		}
	}
	return desc
}

func failures(shard ring.ReadRing, keys []uint32, operation ring.Operation) string {
	count := 0
	for _, key := range keys {
		if _, err := shard.Get(key, operation, nil, nil, nil); err != nil {
			count++
		}
	}
	switch count {
	case 0:
		return "none"
	case len(keys):
		return "all"
	}
	return "some"
}

func main() {
	ctx, logger := context.Background(), log.NewNopLogger()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		factor, err := strconv.Atoi(words[0])
		check(err)
		desc := describe(words[2:])
		store, closer := consul.NewInMemoryClient(ring.GetCodec(), logger, nil)
		check(store.CAS(ctx, "ring", func(any) (any, bool, error) { return desc, false, nil }))
		config := ring.Config{HeartbeatTimeout: time.Hour, ReplicationFactor: factor, ZoneAwarenessEnabled: words[1] == "true"}
		whole, err := ring.NewWithStoreClientAndStrategy(config, "ingester", "ring", store, ring.NewDefaultReplicationStrategy(), nil, logger)
		check(err)
		check(services.StartAndAwaitRunning(ctx, whole))
		shard, keys := whole.ShuffleShard("tenant", 0), desc.GetTokens()
		fmt.Println(lines.Text(), failures(shard, keys, ring.Write), failures(shard, keys, ring.WriteNoExtend))
		whole.StopAsync()
		check(closer.Close())
	}
}

// A closed loop of callers over etcd, as `holdfast bench` is over Holdfast: every caller sends its next request when the last one
// is answered. Prints one JSON object with the keys of `holdfast bench --json`. With -timeline, see timeline.go.
//
// Built by tools/measure with Debian's golang-etcd-server-dev.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"strings"
	"sync"
	"time"
)

type result struct {
	Operations int     `json:"operations"`
	Seconds    float64 `json:"seconds"`
	PerSecond  float64 `json:"operations_per_second"`
	P50        float64 `json:"p50_milliseconds"`
	P99        float64 `json:"p99_milliseconds"`
	P999       float64 `json:"p999_milliseconds"`
	Errors     int     `json:"errors"`
}

func main() {
	endpoints := flag.String("endpoints", "", "host:port of every node, by commas")
	callers := flag.Int("callers", 64, "requests under way at a time")
	connections := flag.Int("connections", 8, "connections that the callers share")
	keys := flag.Int("keys", 1000, "counters")
	seconds := flag.Float64("seconds", 5, "how long")
	isTimeline := flag.Bool("timeline", false, "follow the rates on standard input, with the options below")
	balances := flag.Bool("balance", false, "avoid nodes that fail their health checks")
	var work workload
	flag.StringVar(&work.shape, "shape", "single", "single, batch or atomic")
	flag.StringVar(&work.kind, "kind", "", "send commands of this kind to Holdfast, instead of puts to etcd")
	flag.StringVar(&work.command, "command", "", "their name")
	flag.StringVar(&work.payload, "payload", "", "their JSON")
	flag.DurationVar(&work.timeout, "timeout", 2*time.Second, "when a caller gives up")
	flag.Parse()

	if *isTimeline {
		work.keys = *keys
		output, _ := json.Marshal(recordTimeline(dialNodes(strings.Split(*endpoints, ","), &work), &work, *callers, *balances))
		fmt.Println(string(output))
		return
	}
	sessions, err := dialEtcd(strings.Split(*endpoints, ","), *callers, *connections)
	if err != nil {
		fail(err)
	}
	output, _ := json.Marshal(run(sessions, *keys, time.Duration(*seconds*float64(time.Second))))
	fmt.Println(string(output))
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func dialNodes(addresses []string, work *workload) (nodes []node) {
	for _, address := range addresses {
		if work.kind != "" {
			nodes = append(nodes, &holdfastNode{address: address, work: work})
		} else if member, err := dialEtcdNode(address, work); err == nil {
			nodes = append(nodes, member)
		} else {
			fail(err)
		}
	}
	return nodes
}

func run(sessions []*etcdSession, keys int, duration time.Duration) result {
	latencies := make([]*histogram, len(sessions))
	errors := make([]int, len(sessions))
	var group sync.WaitGroup
	start := time.Now()
	end := start.Add(duration)
	for i := range sessions {
		latencies[i] = newHistogram()
		group.Add(1)
		go func(i int) {
			defer group.Done()
			generator := rand.New(rand.NewSource(int64(i) + start.UnixNano()))
			began := time.Now()
			for began.Before(end) {
				err := sessions[i].increment(generator.Intn(keys))
				now := time.Now()
				if err != nil {
					errors[i]++
				} else {
					latencies[i].record(now.Sub(began))
				}
				began = now
			}
		}(i)
	}
	group.Wait()
	elapsed := time.Since(start).Seconds()
	all := newHistogram()
	failed := 0
	for i := range sessions {
		all.add(latencies[i])
		failed += errors[i]
	}
	return result{
		Operations: all.count, Seconds: elapsed, PerSecond: float64(all.count) / elapsed,
		P50: all.percentile(0.5), P99: all.percentile(0.99), P999: all.percentile(0.999), Errors: failed,
	}
}

// The load of `tools/measure recovery`, for Holdfast and for etcd.
//
// Each line of standard input sets a rate in commands per second, which is offered whether or not earlier requests have
// been answered. The rate 0 instead lets a fixed number of callers send one request after another. When the input ends,
// the program prints how many commands it offered and how many succeeded in each tenth of a second.
//
// A caller gives up after the timeout, and never repeats a request.
package main

import (
	"bufio"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const interval = 100 * time.Millisecond

type workload struct {
	// "single", "batch" or "atomic".
	shape string
	// etcd ignores these three.
	kind, command, payload string
	keys                   int
	timeout                time.Duration
}

// The number of commands in a request.
func (w *workload) commands() int {
	switch w.shape {
	case "batch":
		return 100
	case "atomic":
		return 3
	}
	return 1
}

// One for each command of a request. They all differ, as etcd requires.
func (w *workload) randomKeys() []string {
	keys, first := make([]string, w.commands()), rand.Intn(w.keys)
	for i := range keys {
		if w.shape == "atomic" {
			keys[i] = fmt.Sprintf("bench-%d:@%d", i, first)
		} else {
			keys[i] = "bench-" + strconv.Itoa((first+i)%w.keys)
		}
	}
	return keys
}

type node interface {
	// Sends one request, and returns the number of its commands that succeeded.
	send(deadline time.Time) int
	// Called when the node is healthy again, which may be in a new process.
	reconnect()
	healthURL() string
}

// Spreads the requests over the nodes that pass their health checks, as a load balancer does.
type balancer struct {
	nodes  []node
	isDown []atomic.Bool
	turn   atomic.Uint32
}

func (b *balancer) watch(number int) {
	client := http.Client{Timeout: 500 * time.Millisecond}
	for ; ; time.Sleep(interval) {
		response, err := client.Get(b.nodes[number].healthURL())
		isUp := err == nil && response.StatusCode == http.StatusOK
		if err == nil {
			io.Copy(io.Discard, response.Body)
			response.Body.Close()
		}
		if isUp && b.isDown[number].Load() {
			b.nodes[number].reconnect()
		}
		b.isDown[number].Store(!isUp)
	}
}

// If no node is healthy, all get requests.
func (b *balancer) next() node {
	var healthy []node
	for number, n := range b.nodes {
		if !b.isDown[number].Load() {
			healthy = append(healthy, n)
		}
	}
	if healthy == nil {
		healthy = b.nodes
	}
	return healthy[int(b.turn.Add(1))%len(healthy)]
}

type timeline struct {
	// In seconds since 1970.
	Start     float64 `json:"start"`
	Interval  float64 `json:"interval"`
	Offered   []int   `json:"offered"`
	Succeeded []int   `json:"succeeded"`
	began     time.Time
	lock      sync.Mutex
}

func (t *timeline) add(counts *[]int, count int) {
	t.lock.Lock()
	defer t.lock.Unlock()
	slot := int(time.Since(t.began) / interval)
	for len(*counts) <= slot {
		*counts = append(*counts, 0)
	}
	(*counts)[slot] += count
}

// The result stays locked, as requests are still in flight.
func recordTimeline(nodes []node, work *workload, callers int, checksHealth bool) *timeline {
	b := &balancer{nodes: nodes, isDown: make([]atomic.Bool, len(nodes))}
	for number := 0; checksHealth && number < len(nodes); number++ {
		go b.watch(number)
	}
	t := &timeline{began: time.Now(), Interval: interval.Seconds(), Offered: []int{}, Succeeded: []int{}}
	t.Start = float64(t.began.UnixNano()) / 1e9
	send := func() bool {
		t.add(&t.Offered, work.commands())
		count := b.next().send(time.Now().Add(work.timeout))
		t.add(&t.Succeeded, count)
		return count > 0
	}
	isOver := new(atomic.Bool)
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		rate, err := strconv.ParseFloat(input.Text(), 64)
		if err != nil || rate < 0 {
			fail(fmt.Errorf("%q is not a rate", input.Text()))
		}
		isOver.Store(true)
		isOver = new(atomic.Bool)
		if rate > 0 {
			go offer(rate/float64(work.commands()), send, isOver)
		}
		for caller := 0; rate == 0 && caller < callers; caller++ {
			go call(send, isOver)
		}
	}
	t.lock.Lock()
	return t
}

func offer(requestsPerSecond float64, send func() bool, isOver *atomic.Bool) {
	began := time.Now()
	for sent := 0.0; !isOver.Load(); sent++ {
		time.Sleep(time.Until(began.Add(time.Duration(sent / requestsPerSecond * float64(time.Second)))))
		go send()
	}
}

func call(send func() bool, isOver *atomic.Bool) {
	for !isOver.Load() {
		// Otherwise callers that are refused at once would take the CPU from the nodes.
		if !send() {
			time.Sleep(10 * time.Millisecond)
		}
	}
}

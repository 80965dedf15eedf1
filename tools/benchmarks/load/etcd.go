package main

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/etcd/clientv3"
)

type etcdSession struct {
	client *clientv3.Client
	value  string
}

// The callers share `connections` clients, each of which has every endpoint. Holdfast's client sends to the owner; etcd's spreads its
// requests over the nodes, as it does by default.
func dialEtcd(endpoints []string, callers, connections int) ([]*etcdSession, error) {
	if connections > callers {
		connections = callers
	}
	clients := make([]*clientv3.Client, connections)
	for i := range clients {
		// The first endpoint is where a client connects first.
		turned := append(append([]string{}, endpoints[i%len(endpoints):]...), endpoints[:i%len(endpoints)]...)
		client, err := clientv3.New(clientv3.Config{Endpoints: turned, DialTimeout: 5 * time.Second})
		if err != nil {
			return nil, err
		}
		clients[i] = client
	}
	sessions := make([]*etcdSession, callers)
	for i := range sessions {
		sessions[i] = &etcdSession{client: clients[i%connections], value: "123456"}
	}
	return sessions, nil
}

// A blind put: etcd has no increment, and one by compare-and-swap would cost it a read more.
func (s *etcdSession) increment(key int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, err := s.client.Put(ctx, fmt.Sprintf("bench-%d", key), s.value)
	return err
}

// One node of etcd in a timeline. A batch or an atomic request is a transaction of puts.
type etcdNode struct {
	address string
	work    *workload
	client  *clientv3.Client
}

func dialEtcdNode(address string, work *workload) (*etcdNode, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, DialTimeout: 5 * time.Second})
	return &etcdNode{address, work, client}, err
}

func (n *etcdNode) send(deadline time.Time) int {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	var puts []clientv3.Op
	for _, key := range n.work.randomKeys() {
		puts = append(puts, clientv3.OpPut(key, "123456"))
	}
	request := puts[0]
	if len(puts) > 1 {
		request = clientv3.OpTxn(nil, puts, nil)
	}
	if _, err := n.client.Do(ctx, request); err != nil {
		return 0
	}
	return len(puts)
}

// Otherwise gRPC would wait for several seconds after an outage.
func (n *etcdNode) reconnect() { n.client.ActiveConnection().ResetConnectBackoff() }

func (n *etcdNode) healthURL() string { return "http://" + n.address + "/health" }

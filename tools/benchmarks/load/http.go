package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Holdfast's HTTP interface on one node. Go's HTTP client would take too much of the CPU time that the load shares with
// the nodes, so this writes its requests itself. It opens a connection whenever none is idle.
type holdfastNode struct {
	address string
	work    *workload
	lock    sync.Mutex
	idle    []*connection
}

type connection struct {
	net.Conn
	reader *bufio.Reader
}

// Idempotency keys must differ from those of earlier runs on the same cluster.
var lastKey = time.Now().UnixNano()

func nextKey() int64 { return atomic.AddInt64(&lastKey, 1) }

func (n *holdfastNode) request() (path, header, body string) {
	w := n.work
	var items []string
	switch w.shape {
	case "batch":
		for _, key := range w.randomKeys() {
			items = append(items, fmt.Sprintf(`{"kind":%q,"id":%q,"command":%q,"payload":%s,"key":"%d"}`,
				w.kind, key, w.command, w.payload, nextKey()))
		}
		return "/v1/batch", "", `{"requests":[` + strings.Join(items, ",") + "]}"
	case "atomic":
		for _, key := range w.randomKeys() {
			items = append(items, fmt.Sprintf(`{"id":%q,"command":%q,"payload":%s}`, key, w.command, w.payload))
		}
		path, body = "/v1/atomic", fmt.Sprintf(`{"kind":%q,"commands":[%s]}`, w.kind, strings.Join(items, ","))
	default:
		path, body = "/v1/entities/"+w.kind+"/"+w.randomKeys()[0]+"/"+w.command, w.payload
	}
	return path, fmt.Sprintf("Idempotency-Key: %d\r\n", nextKey()), body
}

func (n *holdfastNode) send(deadline time.Time) int {
	c, err := n.connect(deadline)
	if err != nil {
		return 0
	}
	path, header, body := n.request()
	response, answer, err := c.post(n.address, path, header, body, deadline)
	// A caller that gives up closes its connection.
	if err != nil || response.Close {
		c.Close()
	} else {
		n.lock.Lock()
		n.idle = append(n.idle, c)
		n.lock.Unlock()
	}
	if err != nil || response.StatusCode != http.StatusOK {
		return 0
	}
	if n.work.shape == "batch" {
		return bytes.Count(answer, []byte(`{"status":200,`))
	}
	return n.work.commands()
}

func (c *connection) post(host, path, header, body string, deadline time.Time) (*http.Response, []byte, error) {
	c.SetDeadline(deadline)
	_, err := fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\n%sContent-Length: %d\r\n\r\n%s",
		path, host, header, len(body), body)
	if err != nil {
		return nil, nil, err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return nil, nil, err
	}
	answer, err := io.ReadAll(response.Body)
	return response, answer, err
}

func (n *holdfastNode) connect(deadline time.Time) (*connection, error) {
	n.lock.Lock()
	if last := len(n.idle) - 1; last >= 0 {
		defer n.lock.Unlock()
		c := n.idle[last]
		n.idle = n.idle[:last]
		return c, nil
	}
	n.lock.Unlock()
	c, err := (&net.Dialer{Deadline: deadline}).Dial("tcp", n.address)
	if err != nil {
		return nil, err
	}
	return &connection{c, bufio.NewReader(c)}, nil
}

func (n *holdfastNode) reconnect() {
	n.lock.Lock()
	defer n.lock.Unlock()
	for _, c := range n.idle {
		c.Close()
	}
	n.idle = nil
}

func (n *holdfastNode) healthURL() string { return "http://" + n.address + "/readyz" }

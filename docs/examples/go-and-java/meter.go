package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"time"
)

var client = &http.Client{Timeout: 15 * time.Second}

// preferred is the index of the node that gave the last final response.
var preferred atomic.Int32

// send retries a command until it gets a final response. After an error, the outcome is unknown.
func send(ctx context.Context, nodes []string, path, key string, body []byte) (int, []byte, error) {
	for node := int(preferred.Load()) % len(nodes); ; node = (node + 1) % len(nodes) {
		// Each attempt needs a new reader, because sending consumes it.
		request, err := http.NewRequestWithContext(ctx, "POST", nodes[node]+path, bytes.NewReader(body))
		if err != nil {
			return 0, nil, err
		}
		request.Header.Set("Content-Type", "application/json")
		request.Header.Set("Idempotency-Key", key)

		pause := 200 * time.Millisecond
		response, err := client.Do(request)
		if err == nil {
			var content []byte
			content, err = io.ReadAll(response.Body)
			response.Body.Close()
			if status := response.StatusCode; status >= 502 && status <= 504 {
				err = fmt.Errorf("status %d: %s", status, content)
				if seconds, _ := strconv.Atoi(response.Header.Get("Retry-After")); seconds > 0 {
					pause = time.Duration(seconds) * time.Second
				}
			} else if err == nil {
				preferred.Store(int32(node))
				return status, content, nil
			}
		}
		select {
		case <-ctx.Done():
			return 0, nil, fmt.Errorf("the outcome of %s is unknown: %w", key, err)
		case <-time.After(pause):
		}
	}
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	body := []byte(`{"kind": "counter", "commands": [
		{"id": "rate:@acme", "command": "add", "payload": {"by": 1, "max": 60, "expiresIn": 60}},
		{"id": "traffic:@acme:2026-12", "command": "add", "payload": {"by": 4500000000, "max": 5000000000}},
		{"id": "bytes:@acme:2026-12-31", "command": "add", "payload": {"by": 4500000000}}]}`)
	status, content, err := send(ctx, os.Args[2:], "/v1/atomic", os.Args[1], body)
	switch {
	case err != nil:
		log.Fatal(err)
	case status == 200:
		var result struct {
			Results []struct {
				Reply int64 `json:"reply"`
			} `json:"results"`
		}
		if err := json.Unmarshal(content, &result); err != nil {
			log.Fatal(err)
		}
		fmt.Println("counted:", result.Results[2].Reply)
	case status == 422:
		fmt.Println("over a limit:", string(content))
	default:
		log.Fatalf("status %d: %s", status, content)
	}
}

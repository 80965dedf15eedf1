package billing

import (
	"io"
	"net/http"
	"os"
	"testing"
	"time"
)

func post(url string) (body string, ok bool) {
	response, err := http.Post(url, "", nil)
	if err != nil {
		return err.Error(), false
	}
	defer response.Body.Close()
	bytes, err := io.ReadAll(response.Body)
	return string(bytes), err == nil && response.StatusCode == http.StatusOK
}

func control(t *testing.T, path string) {
	if body, ok := post(os.Getenv("HOLDFAST_CONTROL") + "/" + path); !ok {
		t.Fatal(body)
	}
}

func bill(call string) string {
	for ; ; time.Sleep(100 * time.Millisecond) {
		if body, ok := post("http://127.0.0.1:8000/bill/" + call); ok {
			return body
		}
	}
}

func TestRetryAfterCrashIsBilledOnce(t *testing.T) {
	bill("1")
	control(t, "next-command?fault=broken-after-commit&id=calls:@acme&kill=server")
	post("http://127.0.0.1:8000/bill/2")
	control(t, "heal")
	if billed := bill("2"); billed != "2" {
		t.Fatalf("billed %s of 2 calls", billed)
	}
}

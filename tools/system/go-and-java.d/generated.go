// Uses a generated client against the node whose URL is the argument, and prints what it has read.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"example/holdfast"
)

func must[Result any](result Result, _ *http.Response, err error) Result {
	if err != nil {
		log.Panic(err)
	}
	return result
}

func main() {
	configuration := holdfast.NewConfiguration()
	configuration.Servers = holdfast.ServerConfigurations{{URL: os.Args[1]}}
	api, ctx, id := holdfast.NewAPIClient(configuration).DefaultAPI, context.Background(), "credit:go"

	must(api.LedgerAdd(ctx, id).IdempotencyKey("top-up").LedgerAddRequest(holdfast.LedgerAddRequest{By: 9_000_000_000}).Execute())
	fmt.Println("balance", must(api.LedgerState(ctx, id).Execute()).State.Balance)

	reservation := holdfast.LedgerReserveRequest{Hold: "call-1", By: -4_600_000_000}
	reservation.SetMin(0)
	hold := must(api.LedgerReserve(ctx, id).IdempotencyKey("call-1").LedgerReserveRequest(reservation).Execute()).Reply
	fmt.Println("held", hold.Held, time.UnixMilli(hold.Until).After(time.Now()))

	reservation.Hold = "call-2"
	_, response, err := api.LedgerReserve(ctx, id).IdempotencyKey("call-2").LedgerReserveRequest(reservation).Execute()
	var failure *holdfast.GenericOpenAPIError
	if !errors.As(err, &failure) || response.StatusCode != 422 {
		log.Panic("the second hold was not refused: ", err)
	}
	refusal := failure.Model().(holdfast.LedgerReserveFailure).Error.Refusal
	fmt.Println("refused", refusal.Reason, refusal.Available)
	var newer holdfast.LedgerReserveFailure
	if err := json.Unmarshal(bytes.ReplaceAll(failure.Body(), []byte(`"reason":"limit"`), []byte(`"reason":"new"`)), &newer); err != nil {
		log.Panic(err)
	}
	fmt.Println("unknown reason", newer.Error.Refusal.Available)

	first := must(api.LedgerHoldsGet(ctx, id).Execute()).Reply.Holds
	rest := must(api.LedgerHoldsGet(ctx, id).After("call-1").Execute()).Reply.Holds
	fmt.Println("holds", len(first), len(rest))

	event := must(api.LedgerEvents(ctx, id).Execute()).Events[1].Data
	fmt.Println("event", event.GetHold(), event.GetEstimate())
	fmt.Println("sum", must(api.LedgerAggregate(ctx).Sum("balance").Prefix(id).Execute()).GetSum())
	fmt.Println("listed", len(must(api.LedgerList(ctx).Prefix(id).Execute()).Entities))

	add := holdfast.AtomicCommand{Id: "usage:@go", Command: holdfast.PtrString("add"), Payload: holdfast.CounterAddRequest{By: 4_500_000_000}}
	call := holdfast.AtomicRequest{Kind: "counter", Commands: []holdfast.AtomicCommand{add}}
	fmt.Printf("atomic %.0f\n", must(api.Atomic(ctx).IdempotencyKey("call-3").AtomicRequest(call).Execute()).Results[0].Reply)
}

// A stint application with default settings. `add measure MANY SINGLE` prints calls per second, and ms for one.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"sort"
	"strconv"
	"time"

	stint "github.com/stint/stint/sdk/go"
	"github.com/stint/stint/sdk/go/app"
	"github.com/stint/stint/sdk/go/job"
	"github.com/stint/stint/sdk/go/stintv0"
)

func main() {
	if len(os.Args) != 4 || os.Args[1] != "measure" {
		action := app.Action{Handler: add, Required: []string{"a", "b"}}
		app.Main(app.Application{Name: "calls", Actions: map[string]app.Action{"add": action}})
	}
	many, single := must(strconv.Atoi(os.Args[2])), must(strconv.Atoi(os.Args[3]))
	client := must(stint.New(stint.Options{}))
	defer client.Close()
	callRate(client, many) // Starts the processes of every worker.
	fmt.Println(callRate(client, many), latencyMs(client, single))
}

func add(_ context.Context, run job.Run) (any, error) {
	return must(strconv.Atoi(run.Parameter("a"))) + must(strconv.Atoi(run.Parameter("b"))), nil
}

func callRate(client *stint.Client, count int) float64 {
	ctx, started := context.Background(), time.Now()
	requests := make([]*stintv0.SubmitJobRequest, count)
	for a := range requests {
		requests[a] = request(a)
	}
	ids, finished := must(client.SubmitAll(ctx, requests)), map[string]*stintv0.Job{}
	client.WaitAll(ctx, ids)(func(waited *stintv0.WaitedJob, err error) bool {
		finished[must(waited, err).Id] = waited.Job
		return true
	})
	for a, id := range ids {
		check(finished[id], a)
	}
	return float64(count) / time.Since(started).Seconds()
}

func latencyMs(client *stint.Client, count int) float64 {
	times := make([]float64, count)
	for a := range times {
		started := time.Now()
		check(must(client.SubmitAndWait(context.Background(), request(a))), a)
		times[a] = time.Since(started).Seconds() * 1000
	}
	sort.Float64s(times)
	return times[count/2]
}

func request(a int) *stintv0.SubmitJobRequest {
	operands := map[string]string{"a": strconv.Itoa(a), "b": "1"}
	return &stintv0.SubmitJobRequest{Action: "add", Parameters: &stintv0.StringMap{Entries: operands}}
}

func check(finished *stintv0.Job, a int) {
	if result := string(must(stint.ResultOf(finished))); result != strconv.Itoa(a+1) {
		log.Fatalf("add(%d, 1) returned %s", a, result)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

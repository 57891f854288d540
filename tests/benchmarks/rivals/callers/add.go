// A stint application, with the defaults in the variable KEYS. `add call` is its caller, and runs the commands of speed.py.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	stint "github.com/stint/stint/sdk/go"
	"github.com/stint/stint/sdk/go/app"
	"github.com/stint/stint/sdk/go/job"
	"github.com/stint/stint/sdk/go/stintv0"
)

const batch = 1000

func main() {
	if len(os.Args) != 2 || os.Args[1] != "call" {
		numbers, defaults := map[string]int{}, app.Keys{}
		_ = json.Unmarshal([]byte(os.Getenv("KEYS")), &numbers) // Only deploy has the variable.
		for key, number := range numbers {
			defaults[key] = number
		}
		action := app.Action{Handler: add, Required: []string{"a", "pad", "ms"}}
		app.Main(app.Application{Name: "add", Defaults: defaults, Actions: map[string]app.Action{"add": action}})
	}
	client := must(stint.New(stint.Options{}))
	defer client.Close()
	for {
		var jobs, callers, bytes, ms int
		if _, err := fmt.Scan(&jobs, &callers, &bytes, &ms); err != nil {
			return
		}
		started, pad, requests := time.Now(), strings.Repeat("x", bytes), make([]*stintv0.SubmitJobRequest, jobs)
		for a := range requests {
			entries := map[string]string{"a": strconv.Itoa(a), "pad": pad, "ms": strconv.Itoa(ms)}
			requests[a] = &stintv0.SubmitJobRequest{Action: "add", Parameters: &stintv0.StringMap{Entries: entries}}
		}
		medianMs := 0.0
		if callers > 0 {
			medianMs = callInTurn(client, requests, callers)
		} else {
			callInBatches(client, requests)
		}
		fmt.Println(time.Since(started).Seconds(), medianMs)
	}
}

func add(_ context.Context, run job.Run) (any, error) {
	time.Sleep(time.Duration(must(strconv.Atoi(run.Parameter("ms")))) * time.Millisecond)
	return must(strconv.Atoi(run.Parameter("a"))) + 1, nil
}

func callInBatches(client *stint.Client, requests []*stintv0.SubmitJobRequest) {
	ctx, ids, finished := context.Background(), []string{}, map[string]*stintv0.Job{}
	for len(ids) < len(requests) {
		some := requests[len(ids):]
		if len(some) > batch {
			some = some[:batch]
		}
		ids = append(ids, must(client.SubmitAll(ctx, some))...)
	}
	client.WaitAll(ctx, ids)(func(waited *stintv0.WaitedJob, err error) bool {
		finished[must(waited, err).Id] = waited.Job
		return true
	})
	for a, id := range ids {
		check(finished[id], a)
	}
}

// callInTurn returns the median duration of a call, in milliseconds.
func callInTurn(client *stint.Client, requests []*stintv0.SubmitJobRequest, callers int) float64 {
	var all sync.WaitGroup
	times := make([]float64, len(requests))
	for first := 0; first < callers; first++ {
		all.Add(1)
		go func(a int) {
			defer all.Done()
			for ; a < len(requests); a += callers {
				called := time.Now()
				check(must(client.SubmitAndWait(context.Background(), requests[a])), a)
				times[a] = time.Since(called).Seconds() * 1000
			}
		}(first)
	}
	all.Wait()
	sort.Float64s(times)
	return times[len(times)/2]
}

func check(finished *stintv0.Job, a int) {
	if result := string(must(stint.ResultOf(finished))); result != strconv.Itoa(a+1) {
		log.Fatalf("add(%d) returned %s", a, result)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

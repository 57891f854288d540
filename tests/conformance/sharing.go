package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	stint "github.com/stint/stint/sdk/go"
	"github.com/stint/stint/sdk/go/stintv0"
)

// callAtOnce makes the calls of sharing.py concurrently.
func callAtOnce(client *stint.Client, calls []string) {
	var started, finished sync.WaitGroup
	started.Add(len(calls))
	finished.Add(len(calls))
	announced := make(chan struct{})
	for index, call := range calls {
		go func(index int, words []string) {
			defer finished.Done()
			started.Done()
			outcome := outcomeOf(client, words)
			<-announced
			fmt.Println("-", index, outcome)
		}(index, strings.Split(call, ","))
	}
	started.Wait()
	fmt.Println("- started")
	close(announced)
	finished.Wait()
}

func outcomeOf(client *stint.Client, words []string) string {
	pause, _ := time.ParseDuration(words[4] + "ms")
	time.Sleep(pause)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if after, _ := time.ParseDuration(words[5] + "ms"); after > 0 {
		time.AfterFunc(after, cancel)
	}
	parameters := &stintv0.StringMap{Entries: map[string]string{"text": words[3]}}
	request := &stintv0.SubmitJobRequest{Action: words[1], IdempotencyKey: words[2], Parameters: parameters}
	var job *stintv0.Job
	var err error
	switch words[0] {
	case "enqueue":
		var submitted *stintv0.SubmittedJob
		if submitted, err = client.Enqueue(ctx, request); err == nil {
			return submitted.Id + map[bool]string{false: " new", true: " existing"}[submitted.Existing]
		}
	case "call":
		job, err = client.SubmitAndWait(ctx, request)
	default:
		job, err = client.Wait(ctx, words[1])
	}
	var unknown *stint.OutcomeUnknownError
	switch {
	case err == nil:
		return job.Status + " " + job.GetResult()
	case errors.As(err, &unknown):
		return "unknown " + unknown.IdempotencyKey
	case errors.Is(err, stint.ErrUnreachable):
		return "unreachable"
	case errors.Is(err, context.Canceled):
		return "canceled"
	}
	return stint.Code(err) + " " + err.Error()
}

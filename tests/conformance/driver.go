// Drives the Go client for the conformance suite. suite.py describes the protocol.
package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	stint "github.com/stint/stint/sdk/go"
	"github.com/stint/stint/sdk/go/app"
	"github.com/stint/stint/sdk/go/job"
	"github.com/stint/stint/sdk/go/stintv0"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func main() {
	if versions := os.Getenv("VERSIONS"); versions != "" {
		app.Main(till(versions))
	} else if os.Getenv("FAREWELLS") != "" {
		concurrentJob()
	} else if os.Args[1] == "job" {
		job.ServeWith(hooks, work)
	} else if os.Args[1] == "job-without-hooks" {
		job.Serve(work)
	}
	timeout, _ := time.ParseDuration(os.Args[1] + "s")
	client, err := stint.New(stint.Options{Timeout: timeout})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		var refused *stint.RefusedError
		switch err := execute(context.Background(), client, words[0], words[1], words[2:]); {
		case err == nil:
			fmt.Println("ok")
		case errors.As(err, &refused):
			fmt.Println("error", refused.Code, refused.Message)
		case errors.Is(err, stint.ErrUnreachable):
			fmt.Println("error unreachable", err)
		case errors.As(err, new(*stint.OutcomeUnknownError)):
			fmt.Println("error unknown", err)
		case errors.As(err, new(*stint.JobFailedError)):
			fmt.Println("error failed", err)
		default:
			log.Fatal(err)
		}
	}
}

func execute(ctx context.Context, client *stint.Client, command, subject string, rest []string) error {
	switch command {
	case "submit":
		parameters := map[string]string{}
		for _, pair := range rest[1:] {
			name, value, _ := strings.Cut(pair, "=")
			parameters[name] = value
		}
		job, err := client.SubmitJob(ctx, &stintv0.SubmitJobRequest{
			Action:         subject,
			Parameters:     &stintv0.StringMap{Entries: parameters},
			IdempotencyKey: strings.TrimPrefix(rest[0], "-"),
		})
		return report(err, job.GetId())
	case "debounce":
		request := &stintv0.SubmitJobRequest{Action: subject, UniqueKey: rest[0], UniqueUntil: "started", Delay: rest[1]}
		job, err := client.SubmitJob(ctx, request)
		return report(err, job.GetId())
	case "batch":
		var jobs []*stintv0.SubmitJobRequest
		for count, _ := strconv.Atoi(rest[0]); count > 0; count-- {
			jobs = append(jobs, &stintv0.SubmitJobRequest{Action: subject})
		}
		ids, err := client.SubmitAll(ctx, jobs)
		return report(err, ids...)
	case "get":
		job, err := client.Job(ctx, subject)
		return report(err, job.GetStatus())
	case "list":
		return reportAll(client.Jobs(ctx, &stintv0.ListJobsRequest{Action: subject}), (*stintv0.Job).GetId)
	case "wait":
		job, err := client.Wait(ctx, subject)
		return report(err, job.GetStatus()+" "+job.GetResult())
	case "call":
		parameters := &stintv0.StringMap{Entries: map[string]string{"text": rest[0]}}
		job, err := client.SubmitAndWait(ctx, &stintv0.SubmitJobRequest{Action: subject, Parameters: parameters})
		return report(err, job.GetStatus()+" "+job.GetResult())
	case "call-unique":
		job, err := client.SubmitAndWait(ctx, &stintv0.SubmitJobRequest{Action: subject, UniqueKey: rest[0]})
		return report(err, strconv.FormatBool(job.GetExisting()))
	case "wait-all":
		describe := func(waited *stintv0.WaitedJob) string { return waited.Id + " " + waited.Job.GetStatus() }
		return reportAll(client.WaitAll(ctx, append(rest, subject)), describe)
	case "result":
		result, err := client.Result(ctx, subject)
		return report(err, string(result))
	case "logs":
		return reportAll(client.Logs(ctx, subject, stint.LogOptions{Follow: true}), (*stintv0.LogLine).GetData)
	case "watch":
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		events, err := stintv0.NewEventsClient(client).Watch(ctx, &stintv0.WatchRequest{Actions: []string{subject}})
		for isFirst := true; err == nil; isFirst = false {
			var event *stintv0.WatchResponse
			if event, err = events.Recv(); isFirst {
				err = report(err, event.GetKind())
			} else if event.GetKind() == "job_submitted" {
				err = report(err, event.Name)
			} else if event.GetKind() == "job_ended" {
				break
			}
		}
		return err
	case "delete":
		return client.Delete(ctx, subject)
	case "dismiss":
		return client.Dismiss(ctx, subject)
	case "retry":
		job, err := client.Retry(ctx, subject)
		return report(err, job.GetId())
	case "again":
		job, err := client.RunAgain(ctx, subject)
		return report(err, job.GetId())
	case "at-once":
		callAtOnce(client, append([]string{subject}, rest...))
		return nil
	case "test-application":
		testApplication(ctx, client)
		return nil
	case "test-values":
		for index := 0; ; index++ {
			if value, _ := standardValue(index); value == nil {
				return nil
			}
			submitted := must(client.Submit(ctx, subject, map[string]string{"the-mode": "standard", "index": strconv.Itoa(index)}))
			result, err := client.Result(ctx, submitted.Id)
			checkResult(index, result, err)
		}
	case "cancel":
		return client.Cancel(ctx, subject)
	case "run-cron":
		job, err := stintv0.NewCronsClient(client).RunCron(ctx, &stintv0.RunCronRequest{Action: subject})
		return report(err, job.GetId())
	case "raw":
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName("stint.v0." + subject + "." + rest[0]))
		if err != nil {
			return err
		}
		method := found.(protoreflect.MethodDescriptor)
		path := "/stint.v0." + subject + "/" + rest[0]
		request := dynamicpb.NewMessage(method.Input())
		if len(rest) > 1 {
			request.Set(method.Input().Fields().ByName("idempotency_key"), protoreflect.ValueOfString(rest[1]))
		}
		return client.Invoke(ctx, path, request, dynamicpb.NewMessage(method.Output()))
	}
	return executeOnWork(ctx, client, command, subject, rest)
}

func executeOnWork(ctx context.Context, client *stint.Client, command, id string, rest []string) error {
	handle, jobs := app.Application{}.Handle(client, id), stintv0.NewJobsClient(client)
	switch command {
	case "ids":
		job, err := client.Job(ctx, id)
		return report(err, job.GetId(), job.GetLatestId())
	case "tries":
		response, err := jobs.ListJobAttempts(ctx, &stintv0.ListJobAttemptsRequest{Id: id})
		var statuses []string
		for _, try := range response.GetTries() {
			statuses = append(statuses, try.Status)
		}
		return report(err, statuses...)
	case "after":
		job, err := client.SubmitJob(ctx, &stintv0.SubmitJobRequest{Action: rest[0], After: []string{id}})
		return report(err, job.GetId())
	case "correct":
		job, err := client.Correct(ctx, id, map[string]string{rest[0]: rest[1]})
		return report(err, job.GetId())
	case "retry-at", "update":
		at := timestamppb.New(must(time.Parse(time.RFC3339, rest[0])))
		job, err := jobs.RetryJob(ctx, &stintv0.RetryJobRequest{Id: id, ScheduledAt: at, Update: command == "update"})
		return report(err, job.GetId())
	case "handle-status":
		status, err := handle.Status(ctx)
		return report(err, status)
	case "handle-progress":
		progress, err := handle.Progress(ctx)
		if progress == nil {
			return err
		}
		return report(err, progress.Message)
	case "handle-cancel":
		return handle.Cancel(ctx)
	case "handle-update":
		return handle.Update(ctx, app.Update{ScheduledAt: must(time.Parse(time.RFC3339, rest[0]))})
	}
	return fmt.Errorf("unknown command %s", command)
}

func report(err error, items ...string) error {
	for i := 0; err == nil && i < len(items); i++ {
		fmt.Println("-", items[i])
	}
	return err
}

func reportAll[T any](values stint.Seq[T], describe func(T) string) (last error) {
	values(func(value T, err error) bool {
		if last = err; err == nil {
			fmt.Println("-", describe(value))
		}
		return true
	})
	return last
}

var (
	shared, _ = stint.New(stint.Options{})
	previous  job.Run
	hooks     = job.Hooks{
		Before: func(ctx context.Context, run job.Run) (context.Context, error) {
			announce(run, "before")
			return ctx, nil
		},
		OnFailure: func(_ context.Context, run job.Run, _ error) { announce(run, "failure") },
		After: func(_ context.Context, run job.Run) {
			previous = run
			announce(run, "after")
			if run.Parameter("after") == "exit" {
				os.Exit(0)
			} else if run.Parameter("after") == "write" {
				_ = os.WriteFile(os.Getenv("STINT_RESULT"), []byte("from the hook"), 0o600)
			}
		},
	}
)

// announce prints the name of a hook if the job has the parameter `hooks`, and fails if that is its value.
func announce(run job.Run, hook string) {
	if wanted := run.Parameter("hooks"); wanted != "" {
		if fmt.Println(hook); wanted == hook {
			panic("broken hook")
		}
	}
}

// raiseAgain does what a shutdown hook does once it has closed its connections.
func raiseAgain() {
	time.Sleep(200 * time.Millisecond)
	signal.Reset(syscall.SIGTERM)
	_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
	time.Sleep(50 * time.Millisecond)
}

func work(ctx context.Context, run job.Run) (any, error) {
	for lines, _ := strconv.Atoi(run.Parameter("lines")); lines > 0; lines-- {
		fmt.Println(run.ID)
	}
	if text := run.Parameter("file"); text != "" {
		if err := os.WriteFile(os.Getenv("STINT_RESULT"), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	mode := run.Parameter("the-mode")
	switch mode {
	case "nothing":
		return nil, nil
	case "bytes":
		return hex.DecodeString(run.Parameter("value"))
	case "standard":
		value, _ := standardValue(must(strconv.Atoi(run.Parameter("index"))))
		return value, nil
	case "struct":
		return &invoice{Cents: 5, Secret: errors.New("unsent"), cached: "unsent"}, nil
	case "text":
		return run.Parameter("value"), nil
	case "variable":
		defer os.Setenv("STINT_PARAM_VALUE", "changed")
		return []byte(os.Getenv("STINT_PARAM_VALUE")), nil
	case "fail":
		return nil, errors.New("out of paper")
	case "no-retry":
		return nil, fmt.Errorf("printing: %w", job.NoRetry(errors.New("out of paper")))
	case "retry-after":
		return nil, job.RetryAfter(time.Hour, errors.New("out of paper"))
	case "snooze":
		return nil, job.Snooze(time.Hour)
	case "exit":
		os.Exit(0)
	case "quote":
		return nil, errors.New("::stint-no-retry")
	case "unencodable":
		return work, nil
	case "submit":
		if _, err := shared.Submit(ctx, run.Parameter("action"), nil); err != nil {
			return nil, err
		}
	case "leave":
		go func() { time.Sleep(time.Hour) }()
	case "tidy":
		go func() { <-ctx.Done() }()
	case "describe":
		deadline, _ := ctx.Deadline()
		return []any{previous.Parameter("the-mode"), run.Traceparent, run.Tracestate, run.RetriesLeft, deadline.Unix()}, nil
	case "large":
		return bytes.Repeat([]byte("x"), 100_000), nil
	case "hang":
		fmt.Println("hanging")
		for _, err := os.Stat(run.Parameter("gate")); err != nil; _, err = os.Stat(run.Parameter("gate")) {
			time.Sleep(10 * time.Millisecond)
		}
	case "block":
		run.Progress(40, "half\nway")
		<-ctx.Done()
		if ctx.Err() == context.Canceled {
			raiseAgain()
		}
		fmt.Println("stopping")
	}
	return map[string]any{"id": run.ID, "mode": mode, "pid": os.Getpid()}, nil
}

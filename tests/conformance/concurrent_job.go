package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	stint "github.com/stint/stint/sdk/go"
	"github.com/stint/stint/sdk/go/app"
	"github.com/stint/stint/sdk/go/job"
	"github.com/stint/stint/sdk/go/stintv0"
)

// concurrentJob is the Go job of concurrency.py.
func concurrentJob() {
	name, client := strconv.FormatInt(time.Now().UnixNano(), 10), must(stint.New(stint.Options{}))
	everyone, signals := make(chan struct{}), make(chan os.Signal, 1)
	echo := map[string]string{"mode": "echo", "text": ""}
	var arrived atomic.Int32
	signal.Notify(signals, syscall.SIGTERM)
	go func() {
		<-signals
		fmt.Fprintln(must(os.OpenFile(os.Getenv("FAREWELLS"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o666)), name)
		os.Exit(0)
	}()
	loadedAt := time.Now()
	action := app.Action{Required: []string{"mode", "text"}}
	action.Handler = func(ctx context.Context, run job.Run) (any, error) {
		text := run.Parameter("text")
		switch run.Parameter("mode") {
		case "meet":
			fmt.Fprintln(run.Stdout(), "before", run.ID)
			if int(arrived.Add(1)) == must(strconv.Atoi(text)) {
				close(everyone)
			}
			<-everyone
			fmt.Fprintln(run.Stderr(), "after", run.ID)
			run.Progress(50, run.ID)
			text = must(client.Submit(ctx, "work", echo)).Id
		case "call":
			must(client.SubmitAndWait(ctx, &stintv0.SubmitJobRequest{Action: "narrow", Parameters: &stintv0.StringMap{Entries: echo}}))
		case "flood":
			for number := 0; number < must(strconv.Atoi(text)); number++ {
				fmt.Fprintf(run.Stdout(), "%0100d\n", number)
			}
		case "leak":
			text = os.Getenv("SECRET")
			fmt.Fprint(run.Stdout(), text[:5])
			time.Sleep(10 * time.Millisecond)
			fmt.Fprintln(run.Stdout(), text[5:])
		case "block":
			fmt.Fprintln(run.Stdout(), "waiting")
			<-ctx.Done()
		case "gate":
			fmt.Fprintln(run.Stdout(), "waiting")
			for _, err := os.Stat(text); err != nil; _, err = os.Stat(text) {
				time.Sleep(20 * time.Millisecond)
			}
		case "time":
			text = fmt.Sprint(loadedAt.UnixMilli(), time.Now().UnixMilli())
		case "fail":
			panic(errors.New("out of paper"))
		case "exit":
			os.Exit(3)
		}
		return []string{run.ID, name, text}, nil
	}
	app.Main(app.Application{Name: "together", Actions: map[string]app.Action{"work": action, "hasty": action, "narrow": action}})
}

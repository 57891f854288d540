// Tests package app against a cluster. With VERSIONS set to "OLDEST,NEWEST", the driver is this application.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"
	"time"

	stint "github.com/stint/stint/sdk/go"
	"github.com/stint/stint/sdk/go/app"
	"github.com/stint/stint/sdk/go/job"
	"github.com/stint/stint/sdk/go/stintv0"
)

func till(versions string) app.Application {
	refund := app.Action{Handler: refund, Optional: []string{"amount", "note"}, Keys: app.Keys{"retries": 1, "backoff": "1h"}}
	must(fmt.Sscanf(versions, "%d,%d", &refund.ReadsFrom, &refund.Version))
	defaults := app.Keys{"environment": app.Keys{"VERSIONS": versions}, "where": "name == 000000000002"}
	return app.Application{Name: "till", Defaults: defaults, Actions: map[string]app.Action{"refund": refund}}
}

func refund(_ context.Context, run job.Run) (any, error) {
	if run.Parameter("amount") == "none" {
		return nil, job.RetryAfter(time.Hour, fmt.Errorf("no amount"))
	}
	run.Progress(100, "refunded")
	return []byte(fmt.Sprint(run.Version, " ", run.Parameter("amount"), run.Parameter("note"))), exec.Command("true").Run()
}

// testApplication exits at the first difference.
func testApplication(ctx context.Context, client *stint.Client) {
	deploy("1,1")
	old, now := till("1,1"), time.Duration(0)
	submit := func(delay string, parameters map[string]string) app.Handle {
		request := &stintv0.SubmitJobRequest{Action: "refund", Delay: delay, Parameters: &stintv0.StringMap{Entries: parameters}}
		return must(old.SubmitJob(ctx, client, request))
	}
	inBackoff := func() app.Handle {
		handle := submit("", map[string]string{"amount": "none", "note": "!"})
		until(func() bool { return must(handle.Job(ctx)).Id != handle.ID })
		expect(must(handle.Status(ctx)), "waiting")
		return handle
	}

	updated, canceled := inBackoff(), inBackoff()
	expect(updated.Update(ctx, app.Update{Parameters: map[string]string{"amount": "5"}, Delay: &now}), nil)
	expect(string(must(updated.Result(ctx))), "1 5")
	expect(must(updated.Progress(ctx)).GetMessage(), "refunded")
	expect(stint.Code(updated.Update(ctx, app.Update{Delay: &now})), "CONFLICT")
	expect(canceled.Cancel(ctx), nil)
	expect(must(canceled.Status(ctx)), "cancel")

	large := strings.Repeat("x", 1<<20-2)
	expect(string(must(submit("", map[string]string{"amount": large}).Result(ctx))) == "1 "+large, true)
	expect(string(must(submit("", map[string]string{"amount": "6"}).Result(ctx))), "1 6")

	euros := map[string]string{"amount": "5"}
	cron := &stintv0.PutCronRequest{Action: "refund", Name: "yearly", Schedule: "0 0 29 2 *", Parameters: &stintv0.StringMap{Entries: euros}}
	must(old.Schedule(ctx, client, cron))
	must(old.Schedule(ctx, client, &stintv0.PutCronRequest{Action: "refund", Name: "bare", Schedule: cron.Schedule}))
	queued, bare := submit("1h", euros), submit("1h", nil)
	warnings := deploy("2,2")
	expect(strings.Contains(warnings, "yearly") && strings.Contains(warnings, "bare"), true)
	expect(bare.Update(ctx, app.Update{Delay: &now}), nil)
	expect(queued.Update(ctx, app.Update{Delay: &now}), nil)
	tick := old.Handle(client, must(stintv0.NewCronsClient(client).RunCron(ctx, &stintv0.RunCronRequest{Action: "refund", Name: "yearly"})).Id)
	expect(string(must(client.Result(ctx, must(till("2,2").Submit(ctx, client, "refund", euros)).Id))), "2 5")
	expect(must(queued.Status(ctx))+must(tick.Status(ctx)), "waitingwaiting")
	expect(must(bare.Status(ctx)), "waiting")
	expect(strings.Contains(deploy("1,2"), "yearly"), false)
	expect(string(must(queued.Result(ctx)))+string(must(tick.Result(ctx))), "1 51 5")
	expect(string(must(bare.Result(ctx))), "1 ")
	must(stintv0.NewDeclarationsClient(client).Declare(ctx, &stintv0.DeclareRequest{Text: `set = "till"`, Prune: true}))
}

func deploy(versions string) string {
	command := exec.Command(os.Args[0], "deploy")
	command.Env = append(os.Environ(), "VERSIONS="+versions)
	output, err := command.CombinedOutput()
	if err != nil {
		log.Panicf("%v: %s", err, output)
	}
	return string(output)
}

func until(condition func() bool) {
	for !condition() {
		time.Sleep(50 * time.Millisecond)
	}
}

func must[T any](value T, err error) T {
	expect(err, nil)
	return value
}

func expect(actual, expected any) {
	if actual != expected {
		log.Panicf("got %v, expected %v", actual, expected)
	}
}

package app

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"time"

	stint "github.com/stint/stint/sdk/go"
	"github.com/stint/stint/sdk/go/job"
	"github.com/stint/stint/sdk/go/stintv0"
	"google.golang.org/protobuf/proto"
)

// deploymentWaitSeconds limits a job's wait for the deployment of an action that it submits. It holds its slot.
const deploymentWaitSeconds = 900

// Served returns the application that [Main] runs, for its handlers.
func Served() Application { return served }

// Encodings returns the field of a request that gives parameters their action's Version. The methods that submit,
// schedule or update set it themselves.
func (a Application) Encodings(action string, parameters map[string]string) (*stintv0.StringMap, error) {
	own, exists := a.Actions[action]
	if !exists {
		return nil, fmt.Errorf("the application %s has no action %q", a.Name, action)
	}
	entries := map[string]string{}
	for name := range parameters {
		entries[name] = fmt.Sprintf(`{"type":"any","version":%d}`, own.version())
	}
	return &stintv0.StringMap{Entries: entries}, nil
}

// versioned returns the parameters and encodings of a request. Only a parameter can have a version, so there is always one.
func (a Application) versioned(action string, parameters map[string]string) (_, _ *stintv0.StringMap, _ error) {
	if len(parameters) == 0 {
		parameters = map[string]string{job.VersionParameter: fmt.Sprint(a.Actions[action].version())}
	}
	encodings, err := a.Encodings(action, parameters)
	return &stintv0.StringMap{Entries: parameters}, encodings, err
}

// Submit submits a job of one of the application's actions, with that action's Version.
func (a Application) Submit(ctx context.Context, client *stint.Client, action string, parameters map[string]string) (*stintv0.Job, error) {
	request := &stintv0.SubmitJobRequest{Action: action}
	if parameters != nil {
		request.Parameters = &stintv0.StringMap{Entries: parameters}
	}
	return submit(ctx, a, request, client.SubmitJob)
}

// Submit is like [Application.Submit] for the application that Main runs, and also takes other actions. It waits
// if the application has the action, but the cluster not yet.
func Submit(ctx context.Context, client *stint.Client, action string, parameters map[string]string) (*stintv0.Job, error) {
	if _, isOwn := served.Actions[action]; !isOwn {
		return client.Submit(ctx, action, parameters)
	}
	return served.Submit(ctx, client, action, parameters)
}

// SubmitJob is like [Application.Submit] with all options, and returns a handle. Concurrent calls can share a request.
func (a Application) SubmitJob(ctx context.Context, client *stint.Client, request *stintv0.SubmitJobRequest) (Handle, error) {
	job, err := submit(ctx, a, proto.Clone(request).(*stintv0.SubmitJobRequest), client.Enqueue)
	return Handle{job.GetId(), job.GetExisting(), a, client}, err
}

// Schedule creates or replaces a schedule of one of the application's actions, with that action's Version.
func (a Application) Schedule(ctx context.Context, client *stint.Client, request *stintv0.PutCronRequest) (_ *stintv0.Cron, err error) {
	request = proto.Clone(request).(*stintv0.PutCronRequest)
	if request.Parameters, request.Encodings, err = a.versioned(request.Action, request.Parameters.GetEntries()); err != nil {
		return nil, err
	}
	return stintv0.NewCronsClient(client).PutCron(ctx, request)
}

func submit[T any](ctx context.Context, a Application, request *stintv0.SubmitJobRequest, send func(context.Context, *stintv0.SubmitJobRequest) (*T, error)) (_ *T, err error) {
	if request.Parameters, request.Encodings, err = a.versioned(request.Action, request.Parameters.GetEntries()); err != nil {
		return nil, err
	}
	_, isOwn := served.Actions[request.Action]
	// All tries share a key, because a copy of a refused call may have been applied.
	if isOwn && request.IdempotencyKey == "" {
		var random [16]byte
		if _, err := rand.Read(random[:]); err != nil {
			return nil, err
		}
		request.IdempotencyKey = hex.EncodeToString(random[:])
	}
	for seconds := 0; ; seconds++ {
		submitted, err := send(ctx, request)
		var refusal *stint.RefusedError
		isUndeclared := errors.As(err, &refusal) && (refusal.Code == "NOT_AUTHORIZED" || refusal.Code == "NO_SUCH_ACTION")
		if !isOwn || !isUndeclared || seconds == deploymentWaitSeconds {
			return submitted, err
		} else if seconds == 0 {
			fmt.Fprintf(os.Stderr, "stint: waiting for `deploy` to declare %s: %v\n", request.Action, err)
		}
		time.Sleep(time.Second)
	}
}

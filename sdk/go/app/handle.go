package app

import (
	"context"
	"errors"
	"fmt"
	"time"

	stint "github.com/stint/stint/sdk/go"
	"github.com/stint/stint/sdk/go/stintv0"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// Handle is a submitted job of an application, with all its retries.
type Handle struct {
	ID string
	// Existing reports whether the submission created nothing, because this unfinished job has its unique key.
	Existing    bool
	application Application
	client      *stint.Client
}

// Update is a change to a waiting job. A zero field leaves that part as it is.
type Update struct {
	// Parameters replace all of the job's parameters.
	Parameters map[string]string
	// Delay counts from the cluster's present time, so 0 means now. It cannot be combined with ScheduledAt.
	Delay       *time.Duration
	ScheduledAt time.Time
}

// Handle returns the handle of an existing job.
func (a Application) Handle(client *stint.Client, id string) Handle {
	return Handle{ID: id, application: a, client: client}
}

// Result waits for the job and its retries, as [stint.Client.Result] does.
func (h Handle) Result(ctx context.Context) ([]byte, error) { return h.client.Result(ctx, h.ID) }

// Job returns the current state of the latest try.
func (h Handle) Job(ctx context.Context) (*stintv0.Job, error) { return h.client.LatestTry(ctx, h.ID) }

// Status returns the status of the latest try, such as "waiting", "running", "done" or "error".
func (h Handle) Status(ctx context.Context) (string, error) {
	job, err := h.Job(ctx)
	return job.GetStatus(), err
}

// Progress returns the last report of the latest try, or nil.
func (h Handle) Progress(ctx context.Context) (*stintv0.Progress, error) {
	job, err := h.Job(ctx)
	return job.GetProgress(), err
}

// Cancel cancels the job or its retry. The code CONFLICT means that all tries have finished.
func (h Handle) Cancel(ctx context.Context) error { return h.client.Cancel(ctx, h.ID) }

// Update changes a waiting job. The code CONFLICT means that it is running or has finished.
func (h Handle) Update(ctx context.Context, update Update) error {
	if update.Parameters == nil && update.Delay == nil && update.ScheduledAt.IsZero() {
		return errors.New("an update needs Parameters, Delay or ScheduledAt")
	}
	request := &stintv0.RetryJobRequest{Id: h.ID, Update: true}
	if update.Delay != nil {
		// A delay that was computed from a point in time can have passed already.
		if request.Delay = "0s"; *update.Delay > 0 {
			request.Delay = fmt.Sprintf("%dms", update.Delay.Milliseconds())
		}
	}
	if !update.ScheduledAt.IsZero() {
		request.ScheduledAt = timestamppb.New(update.ScheduledAt)
	}
	if update.Parameters != nil {
		if err := h.replaceParameters(ctx, request, update.Parameters); err != nil {
			return err
		}
	}
	_, err := stintv0.NewJobsClient(h.client).RetryJob(ctx, request)
	return err
}

func (h Handle) replaceParameters(ctx context.Context, request *stintv0.RetryJobRequest, parameters map[string]string) error {
	job, err := h.Job(ctx)
	if err != nil {
		return err
	}
	if request.Parameters, request.Encodings, err = h.application.versioned(job.Action, parameters); err != nil {
		return err
	}
	for name := range job.Parameters.GetEntries() {
		if _, isKept := request.Parameters.Entries[name]; !isKept {
			request.Without = append(request.Without, name)
		}
	}
	return nil
}

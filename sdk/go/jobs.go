package stint

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"time"

	"github.com/stint/stint/sdk/go/stintv0"
	"google.golang.org/protobuf/proto"
)

// Seq is an iterator that ends after its first error. Range over it, or before Go 1.23, call it with a function.
type Seq[T any] func(yield func(T, error) bool)

// newSeq returns an iterator over the values that produce emits. Leaving the loop early cancels produce's context.
func newSeq[T any](ctx context.Context, produce func(ctx context.Context, emit func(T)) error) Seq[T] {
	return func(yield func(T, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		isWanted := true
		emit := func(value T) {
			if isWanted = isWanted && yield(value, nil); !isWanted {
				cancel()
			}
		}
		if err := produce(ctx, emit); err != nil && isWanted {
			yield(*new(T), err)
		}
	}
}

// Submit submits a job with its action's default options. Use [Client.SubmitJob] to set others.
func (c *Client) Submit(ctx context.Context, action string, parameters map[string]string) (*stintv0.Job, error) {
	request := &stintv0.SubmitJobRequest{Action: action}
	if parameters != nil {
		request.Parameters = &stintv0.StringMap{Entries: parameters}
	}
	return c.SubmitJob(ctx, request)
}

// SubmitJob submits a job exactly once, even if the request is retried.
func (c *Client) SubmitJob(ctx context.Context, request *stintv0.SubmitJobRequest) (*stintv0.Job, error) {
	return stintv0.NewJobsClient(c).SubmitJob(ctx, request)
}

// Enqueue is like [Client.SubmitJob], but returns only the job's Id and Existing, so that concurrent calls can share a
// request.
func (c *Client) Enqueue(ctx context.Context, request *stintv0.SubmitJobRequest) (*stintv0.SubmittedJob, error) {
	shared, job, err := c.submit(ctx, request, "")
	if job == nil {
		return shared, err
	}
	return &stintv0.SubmittedJob{Id: job.Id, Existing: job.Existing}, nil
}

// SubmitAndWait combines [Client.SubmitJob] and [Client.Wait]. A short job takes one request, or concurrent ones share
// two. If only the wait fails, it returns the error with a job that has at least its Id.
func (c *Client) SubmitAndWait(ctx context.Context, request *stintv0.SubmitJobRequest) (*stintv0.Job, error) {
	shared, job, err := c.submit(ctx, request, submitWait.String())
	if shared != nil {
		job = &stintv0.Job{Id: shared.Id, Action: request.Action}
	}
	if err != nil || job.FinishedAt != nil {
		return job, err
	}
	finished, err := c.wait(ctx, job.Id, shared != nil)
	if err != nil {
		return job, err
	}
	finished.Existing = job.Existing
	return finished, nil
}

// SubmitAll atomically submits 1 to 10,000 jobs, and returns their ids.
func (c *Client) SubmitAll(ctx context.Context, jobs []*stintv0.SubmitJobRequest) (ids []string, err error) {
	response, err := stintv0.NewJobsClient(c).SubmitJobs(ctx, &stintv0.SubmitJobsRequest{Jobs: jobs})
	for _, job := range response.GetJobs() {
		ids = append(ids, job.Id)
	}
	return ids, err
}

// Job returns the current state of a job.
func (c *Client) Job(ctx context.Context, id string) (*stintv0.Job, error) {
	return stintv0.NewJobsClient(c).GetJob(ctx, &stintv0.GetJobRequest{Id: id})
}

// LatestTry returns the current state of a job's latest retry, or of the job if it has none.
func (c *Client) LatestTry(ctx context.Context, id string) (*stintv0.Job, error) {
	return stintv0.NewJobsClient(c).GetJob(ctx, &stintv0.GetJobRequest{Id: id, FollowRetries: true})
}

// Jobs yields all jobs that match the filter, which may be nil. Its Limit is the size of a page.
func (c *Client) Jobs(ctx context.Context, filter *stintv0.ListJobsRequest) Seq[*stintv0.Job] {
	return newSeq(ctx, func(ctx context.Context, emit func(*stintv0.Job)) error {
		request := &stintv0.ListJobsRequest{Limit: proto.Uint32(0)}
		proto.Merge(request, filter)
		for {
			page, err := stintv0.NewJobsClient(c).ListJobs(ctx, request)
			for _, job := range page.GetJobs() {
				emit(job)
			}
			if page.GetNext() == "" {
				return err
			}
			request.After, request.Start = page.Next, 0
		}
	})
}

// Cancel cancels a job or its retry. The code CONFLICT means that all tries have finished.
func (c *Client) Cancel(ctx context.Context, id string) error {
	_, err := stintv0.NewJobsClient(c).CancelJob(ctx, &stintv0.CancelJobRequest{Id: id})
	// An earlier attempt whose response was lost may have canceled the job.
	if Code(err) == "CONFLICT" && refusalOf(err).IsRepetition {
		if job, _ := c.LatestTry(ctx, id); job.GetStatus() == "cancel" {
			return nil
		}
	}
	return err
}

// Delete deletes all tries of a job and their output, canceling it first if it has not finished.
func (c *Client) Delete(ctx context.Context, id string) error {
	_, err := stintv0.NewJobsClient(c).DeleteJob(ctx, &stintv0.DeleteJobRequest{Id: id})
	if Code(err) == "NO_SUCH_JOB" && refusalOf(err).IsRepetition {
		return nil
	}
	return err
}

// Retry runs the undone work of a job now, and returns its new or waiting try. The code CONFLICT means that the work has
// succeeded or is running.
func (c *Client) Retry(ctx context.Context, id string) (*stintv0.Job, error) {
	return stintv0.NewJobsClient(c).RetryJob(ctx, &stintv0.RetryJobRequest{Id: id})
}

// Correct is like [Client.Retry] with other parameters, and without those in without. A job that is waiting for a worker
// is corrected in place.
func (c *Client) Correct(ctx context.Context, id string, parameters map[string]string, without ...string) (*stintv0.Job, error) {
	request := &stintv0.RetryJobRequest{Id: id, Parameters: &stintv0.StringMap{Entries: parameters}, Without: without}
	return stintv0.NewJobsClient(c).RetryJob(ctx, request)
}

// RunAgain runs a finished job from the beginning, even if it has succeeded or has a retry, and returns the new job.
func (c *Client) RunAgain(ctx context.Context, id string) (*stintv0.Job, error) {
	return stintv0.NewJobsClient(c).RetryJob(ctx, &stintv0.RetryJobRequest{Id: id, Again: true})
}

// RetryFailed retries a job or its latest retry, and returns the new job. The code CONFLICT means that the work has
// succeeded, is unfinished or was dismissed.
func (c *Client) RetryFailed(ctx context.Context, id string) (*stintv0.Job, error) {
	return stintv0.NewJobsClient(c).RetryJob(ctx, &stintv0.RetryJobRequest{Id: id, Failed: true})
}

// Dismiss gives up on the work of a failed job. The code CONFLICT means that it has succeeded or is unfinished.
func (c *Client) Dismiss(ctx context.Context, id string) error {
	_, err := stintv0.NewFailuresClient(c).DismissJob(ctx, &stintv0.DismissJobRequest{Id: id})
	return err
}

// Wait waits until the job has finished, and returns it or its last retry. Check its Status.
func (c *Client) Wait(ctx context.Context, id string) (*stintv0.Job, error) {
	return c.wait(ctx, id, false)
}

func (c *Client) waitAlone(ctx context.Context, id string) (*stintv0.Job, error) {
	for pause := backoffMin; ; pause = shorter(pause*3/2, backoffMax) {
		// A replica that has too many waiters responds at once.
		next := time.Now().Add(pause)
		job, err := stintv0.NewJobsClient(c).GetJob(ctx, &stintv0.GetJobRequest{Id: id, Wait: hold.String(), FollowRetries: true})
		switch {
		case Code(err) == "TOO_MANY_REQUESTS": // The client's many other waits can exhaust its request rate.
			next = time.Now().Add(backoffMax)
		case err != nil:
			return nil, err
		case job.FinishedAt != nil:
			return job, nil
		}
		sleep(ctx, time.Until(next))
	}
}

// WaitAll yields each of these full ids once, as soon as its job or the last retry has finished. Job is nil if the job
// does not exist.
func (c *Client) WaitAll(ctx context.Context, ids []string) Seq[*stintv0.WaitedJob] {
	return newSeq(ctx, func(ctx context.Context, emit func(*stintv0.WaitedJob)) (err error) {
		isReported := map[string]bool{}
		for f, w := c.startFailover(0), new(watched); err == nil; {
			request, response := &stintv0.WaitJobsRequest{FollowRetries: true}, &stintv0.WaitJobsResponse{}
			for _, id := range ids {
				if !isReported[id] && len(request.Ids) < waitIDsMax {
					request.Ids = append(request.Ids, id)
				}
			}
			if len(request.Ids) == 0 {
				break
			}
			err = w.each(ctx, f, call{"/stint.v0.Waits/WaitJobs", request, true, nil}, response, func() {
				for _, job := range response.Jobs {
					isReported[job.Id] = true
					emit(job)
				}
				f.deadline = time.Now().Add(c.timeout)
			})
			if _, ok := err.(*attemptError); ok || Code(err) == "TOO_MANY_REQUESTS" {
				if err = f.advance(ctx, &attemptError{reason: err.Error()}); err == nil {
					sleep(ctx, backoffMin)
				}
			}
		}
		return err
	})
}

// Result waits for the job and its retries, and returns what it wrote to STINT_RESULT.
func (c *Client) Result(ctx context.Context, id string) ([]byte, error) {
	job, err := c.Wait(ctx, id)
	if err != nil {
		return nil, err
	}
	return ResultOf(job)
}

// ResultOf returns the result of a finished job, or a [JobFailedError] unless its status is done.
func ResultOf(job *stintv0.Job) ([]byte, error) {
	reference := job.ResultReference
	if job.Status != "done" {
		return nil, &JobFailedError{job}
	} else if reference == nil {
		return []byte(job.GetResult()), nil
	}
	if file, err := os.Stat(reference.Location); err == nil && file.Mode().IsRegular() && uint64(file.Size()) == reference.Bytes {
		if data, err := os.ReadFile(reference.Location); err == nil && fmt.Sprintf("%x", sha256.Sum256(data)) == reference.Sha256 {
			return data, nil
		}
	}
	const format = "job %s: %w, in %s on worker %s; mount the worker's results_dir at the same path"
	return nil, fmt.Errorf(format, job.Id, ErrResultElsewhere, reference.Location, job.WorkerId)
}

// LogOptions selects lines of a job's output. The zero value selects all lines so far.
type LogOptions struct {
	// Follow keeps reading until the job and its retries have finished.
	Follow bool
	// Offset is the number of the first line, counting from 0.
	Offset uint64
}

// Logs yields a job's output. Each line comes once and in order, even across a failover.
func (c *Client) Logs(ctx context.Context, id string, options LogOptions) Seq[*stintv0.LogLine] {
	return newSeq(ctx, func(ctx context.Context, emit func(*stintv0.LogLine)) error {
		w := new(watched)
		for f, offset, response := c.startFailover(0), options.Offset, new(stintv0.GetJobLogsResponse); ; {
			request := &stintv0.GetJobLogsRequest{Id: id, Stream: options.Follow, FollowRetries: options.Follow, Offset: offset}
			started := time.Now()
			err := w.each(ctx, f, call{"/stint.v0.Jobs/GetJobLogs", request, true, nil}, response, func() {
				for _, line := range response.Lines {
					if line.LineNum >= offset {
						offset = line.LineNum + 1
						emit(line)
					}
				}
			})
			failure, hasFailed := err.(*attemptError)
			if !hasFailed && (err != nil || !options.Follow) {
				return err
			}
			hasProgressed := offset > request.Offset
			isHealthy := hasProgressed || (options.Follow && time.Since(started) > backoffMax)
			// A stream also ends when its replica stops. The replica that answers this is current, so continue there.
			job, err := stintv0.NewJobsClient(c).GetJob(ctx, &stintv0.GetJobRequest{Id: id, FollowRetries: options.Follow})
			// The count is that of one try.
			hasAllLines := job.GetLineCount() <= offset && !(options.Follow && job.GetRetryFromId() != "")
			switch {
			case err != nil && (hasFailed || Code(err) != "NO_SUCH_JOB"):
				return err
			// If a request made no progress, no replica has the remaining lines.
			case err != nil, !hasFailed && job.FinishedAt != nil && (hasAllLines || !hasProgressed):
				return nil
			case !hasFailed:
				failure = &attemptError{reason: "the stream ended before the job did"}
			}
			if isHealthy {
				f = c.startFailover(0)
			} else if err := f.advance(ctx, failure); err != nil {
				return err
			}
		}
	})
}

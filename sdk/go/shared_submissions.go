package stint

// The submissions that arrive during one request share the next one. Each job of the batch has its own key.
//
// A batch succeeds or fails as a whole. So only a success counts, and after anything else each call makes its own request
// with the same key, which gives it its own error.

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stint/stint/sdk/go/stintv0"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// submissions holds the submissions of a client that are in progress.
type submissions struct {
	mutex sync.Mutex
	// alone counts those that have their own requests.
	alone int
	// quickest is the duration of the quickest request, which shows the distance to the cluster.
	quickest     time.Duration
	distantCalls int
	// queues has the unsent calls of each token that has a shared request in progress.
	queues map[string][]*member
}

// member is one call of a shared submission. After done is closed, it has a job, an error, or must make its own request.
type member struct {
	request *stintv0.SubmitJobRequest
	size    int
	history history
	done    chan struct{}
	job     *stintv0.SubmittedJob
	err     error
	// leave tells its batch that the caller has gone. It is nil until the call is sent.
	leave  func()
	isGone bool
}

// submit returns the new job from a shared request, or else the whole job from a request of its own, which may wait.
func (c *Client) submit(ctx context.Context, given *stintv0.SubmitJobRequest, wait string) (*stintv0.SubmittedJob, *stintv0.Job, error) {
	s, request := &c.submissions, &stintv0.SubmitJobRequest{}
	if proto.Merge(request, given); request.IdempotencyKey == "" {
		request.IdempotencyKey = newKey()
	}
	m := &member{request: request, size: proto.Size(request), history: history{started: time.Now()}}
	token, mayShare := c.sharedToken(ctx)
	mayShare = mayShare && request.UniqueKey == "" && len(request.After) == 0 && request.Wait == "" && m.size <= sharedRequestBytesMax
	s.mutex.Lock()
	if mayShare && c.shouldShare(ctx) {
		c.addMember(ctx, token, m)
		s.mutex.Unlock()
		if err := s.await(ctx, m); err != nil {
			return nil, nil, err
		} else if m.job != nil {
			return m.job, nil, nil
		}
		s.mutex.Lock()
	}
	s.alone++
	s.mutex.Unlock()
	if wait != "" {
		request.Wait, request.FollowRetries = firstOf(request.Wait, wait), true
	}
	job, started := &stintv0.Job{}, time.Now()
	err := c.invoke(ctx, "/stint.v0.Jobs/SubmitJob", request, job, m.history)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.alone--; err != nil {
		return nil, nil, err
	}
	s.recordDuration(started)
	return nil, job, nil
}

// shouldShare reports whether another call should share a request. The caller holds the mutex, which a ping releases.
func (c *Client) shouldShare(ctx context.Context) bool {
	s := &c.submissions
	if s.alone < aloneMin {
		return false
	} else if s.alone >= int(shorter(s.quickest/requestCost, longCallsMax)) {
		return true
	}
	if s.distantCalls++; s.distantCalls%distanceCheckCalls == 0 {
		// This has the encoding of a health check of the service "?", which a replica refuses at once.
		ping, limit, started := call{healthCheck, wrapperspb.String("?"), true, nil}, s.quickest, time.Now()
		s.mutex.Unlock()
		err := c.startFailover(0).attempt(ctx, limit, ping, &wrapperspb.Int32Value{})
		if s.mutex.Lock(); Code(err) != "" {
			s.recordDuration(started)
		}
	}
	return false
}

// addMember adds a call to the next batch. The caller holds the mutex.
func (c *Client) addMember(ctx context.Context, token string, m *member) {
	s := &c.submissions
	if s.queues == nil {
		s.queues = map[string][]*member{}
	}
	queue, isSending := s.queues[token]
	m.done, s.queues[token] = make(chan struct{}), append(queue, m)
	if !isSending {
		go func() {
			for c.sendBatch(detached{ctx}, token) {
			}
		}()
	}
}

// await waits for the call's batch, and returns the call's own error if it has one.
func (s *submissions) await(ctx context.Context, m *member) error {
	select {
	case <-m.done:
		return m.err
	case <-ctx.Done():
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if m.isGone = true; m.leave == nil {
		return ctx.Err()
	}
	m.leave()
	return &OutcomeUnknownError{m.request.IdempotencyKey, ctx.Err()}
}

// sendBatch sends the oldest calls of a token, and returns false if there are none.
func (c *Client) sendBatch(ctx context.Context, token string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	members := c.submissions.take(token, cancel)
	if len(members) == 0 {
		return false
	}
	request, response, started := &stintv0.SubmitJobsRequest{IdempotencyKey: newKey()}, &stintv0.SubmitJobsResponse{}, time.Now()
	for _, m := range members {
		request.Jobs = append(request.Jobs, m.request)
	}
	err := c.invoke(ctx, "/stint.v0.Jobs/SubmitJobs", request, response, history{started: members[0].history.started, isShared: true})
	var unknown *OutcomeUnknownError
	isUnknown := errors.As(err, &unknown)
	for index, m := range members {
		m.history.mayHaveApplied = err == nil || isUnknown || refusalOf(err).IsRepetition
		switch isLate := time.Since(m.history.started) >= c.timeout; {
		// In a batch, Existing also marks the repeat of a key.
		case err == nil && index < len(response.Jobs) && !response.Jobs[index].Existing:
			m.job = response.Jobs[index]
		case isLate && isUnknown:
			m.err = &OutcomeUnknownError{m.request.IdempotencyKey, unknown.cause}
		case isLate && errors.Is(err, ErrUnreachable):
			m.err = err
		}
		close(m.done)
	}
	if err == nil {
		c.submissions.mutex.Lock()
		defer c.submissions.mutex.Unlock()
		c.submissions.recordDuration(started)
	}
	return true
}

// take removes and returns the oldest calls that fit in a request. It calls cancel once all their callers have gone.
func (s *submissions) take(token string, cancel func()) (members []*member) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	queue, size, callers := s.queues[token], 0, 0
	leave := func() {
		if callers--; callers == 0 {
			cancel()
		}
	}
	for ; len(queue) > 0 && callers < sharedJobsMax && size < sharedBytesMax; queue = queue[1:] {
		if m := queue[0]; !m.isGone {
			members, m.leave, size, callers = append(members, m), leave, size+m.size, callers+1
		}
	}
	if s.queues[token] = queue; len(members) == 0 {
		delete(s.queues, token)
	}
	return members
}

func (s *submissions) recordDuration(started time.Time) {
	if took := time.Since(started); s.quickest == 0 || took < s.quickest {
		s.quickest = took
	}
}

// sharedToken returns the caller's token, and whether the call can do without a request that has its own metadata.
func (c *Client) sharedToken(ctx context.Context) (string, bool) {
	if _, hasMetadata := metadata.FromOutgoingContext(ctx); hasMetadata || len(c.replicas) == 0 || ctx.Err() != nil {
		return "", false
	}
	return c.replicas[0].token(ctx), true
}

// detached has the values of a caller's context, but does not end with it.
type detached struct{ context.Context }

func (detached) Deadline() (time.Time, bool) { return time.Time{}, false }
func (detached) Done() <-chan struct{}       { return nil }
func (detached) Err() error                  { return nil }

package stint

// Concurrent waits share one stream for each token, which is open for as long as there are any.

import (
	"context"
	"errors"
	"regexp"
	"sync"
	"time"

	"github.com/stint/stint/sdk/go/stintv0"
	"google.golang.org/grpc"
)

var fullID = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// waits holds the waits of a client that are in progress. Its mutex also guards their lanes.
type waits struct {
	mutex sync.Mutex
	// alone counts those that have their own requests.
	alone int
	count uint64
	lanes map[string]*lane
}

// lane holds the waits of one token by their numbers. It is not used again after the last one.
type lane struct {
	token   string
	cancel  func()
	waiters map[uint64]*waiter
	// changed has the waits that have begun or were given up since the last request. wake notifies its sender.
	changed []uint64
	wake    chan struct{}
}

// waiter is one call. After done is closed, it has a job, an error, or must make its own request.
type waiter struct {
	id    string
	since time.Time
	done  chan struct{}
	job   *stintv0.Job
	err   error
}

// wait waits for a job, on the shared stream if enough other waits are in progress.
func (c *Client) wait(ctx context.Context, id string, isOfBatch bool) (*stintv0.Job, error) {
	all := &c.waits
	token, mayShare := c.sharedToken(ctx)
	all.mutex.Lock()
	if mayShare && (isOfBatch || all.alone >= aloneMin) && fullID.MatchString(id) {
		all.count++
		l, number, w := c.laneOf(ctx, token), all.count, &waiter{id: id, since: time.Now(), done: make(chan struct{})}
		l.waiters[number] = w
		l.onChange(number)
		all.mutex.Unlock()
		select {
		case <-w.done:
		case <-ctx.Done():
			all.mutex.Lock()
			defer all.mutex.Unlock()
			all.end(l, number, nil, nil)
			l.onChange(number)
			return nil, ctx.Err()
		}
		if w.job != nil || w.err != nil {
			return w.job, w.err
		}
		all.mutex.Lock()
	}
	all.alone++
	all.mutex.Unlock()
	job, err := c.waitAlone(ctx, id)
	all.mutex.Lock()
	defer all.mutex.Unlock()
	all.alone--
	return job, err
}

func (c *Client) laneOf(ctx context.Context, token string) *lane {
	if c.waits.lanes == nil {
		c.waits.lanes = map[string]*lane{}
	}
	if c.waits.lanes[token] == nil {
		ctx, cancel := context.WithCancel(detached{ctx})
		c.waits.lanes[token] = &lane{token: token, cancel: cancel, waiters: map[uint64]*waiter{}}
		go c.runLane(ctx, c.waits.lanes[token])
	}
	return c.waits.lanes[token]
}

func (l *lane) onChange(number uint64) {
	l.changed = append(l.changed, number)
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (all *waits) end(l *lane, number uint64, job *stintv0.Job, err error) {
	if w := l.waiters[number]; w != nil {
		w.job, w.err = job, err
		close(w.done)
		if delete(l.waiters, number); len(l.waiters) == 0 {
			delete(all.lanes, l.token)
			l.cancel()
		}
	}
}

// runLane ends all waits of a lane. Each round has the timeout of the oldest one that is left.
func (c *Client) runLane(ctx context.Context, l *lane) {
	all := &c.waits
	all.mutex.Lock()
	defer all.mutex.Unlock()
	for len(l.waiters) > 0 {
		var age time.Duration
		for _, w := range l.waiters {
			age = -shorter(-age, -time.Since(w.since))
		}
		f := c.startFailover(-age)
		all.mutex.Unlock()
		err := c.readLane(ctx, l, f)
		all.mutex.Lock()
		timeLeft := -shorter(0, time.Since(f.deadline))
		for number, w := range l.waiters {
			if !errors.Is(err, ErrUnreachable) {
				all.end(l, number, nil, nil)
			} else if time.Since(w.since) >= c.timeout-timeLeft-backoffMin {
				all.end(l, number, nil, err)
			}
		}
	}
}

// readLane runs the stream of a lane, until it is canceled, refused or out of time.
func (c *Client) readLane(ctx context.Context, l *lane, f *failover) (err error) {
	all, response := &c.waits, &stintv0.StreamWaitsResponse{}
	send := func(stream grpc.ClientStream) {
		all.mutex.Lock()
		defer all.mutex.Unlock()
		l.changed, l.wake = nil, make(chan struct{}, 1)
		for number := range l.waiters {
			l.onChange(number)
		}
		go all.sendChanges(l, l.wake, stream)
	}
	for w := new(watched); err == nil; {
		err = w.each(ctx, f, call{"/stint.v0.Waits/StreamWaits", send, true, nil}, response, func() {
			f.started, f.deadline, f.pause = time.Now(), time.Now().Add(c.timeout), backoffMin
			all.mutex.Lock()
			defer all.mutex.Unlock()
			for _, ended := range response.Waits {
				all.end(l, ended.Number, ended.Job, nil)
			}
		})
		if err == nil {
			err = &attemptError{reason: "the stream has ended early"}
		}
		if failure, ok := err.(*attemptError); ok {
			err = f.advance(ctx, failure)
		}
	}
	return err
}

// sendChanges sends the requests of one stream until that ends. Its reader reports the cause.
func (all *waits) sendChanges(l *lane, wake chan struct{}, stream grpc.ClientStream) {
	for {
		request := &stintv0.StreamWaitsRequest{}
		all.mutex.Lock()
		count := 0
		for ; l.wake == wake && len(l.changed) > 0 && count < waitChangesMax; count++ {
			if number := l.changed[0]; l.waiters[number] != nil {
				request.Add = append(request.Add, &stintv0.NewWait{Number: number, Id: l.waiters[number].id})
			} else {
				request.Remove = append(request.Remove, number)
			}
			l.changed = l.changed[1:]
		}
		all.mutex.Unlock()
		if count == 0 {
			select {
			case <-wake:
			case <-stream.Context().Done():
				return
			}
		} else if stream.SendMsg(request) != nil {
			return
		}
	}
}

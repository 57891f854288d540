package stint

import (
	"context"
	"fmt"
	"io"
	"math/rand"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
)

// failover is the state of one call: which replica to try next, and how much time is left.
type failover struct {
	client            *Client
	index, attempts   int
	started, deadline time.Time
	pause             time.Duration
	failures          map[int]*attemptError
	// mayOtherHaveApplied reports whether an attempt may have taken effect besides the one whose outcome race returned.
	mayOtherHaveApplied bool
	// isSearching reports whether the call has left the client's replica to look for the leader.
	isSearching bool
}

func (c *Client) startFailover(extra time.Duration) *failover {
	now := time.Now()
	return &failover{c, int(c.current.Load()), 0, now, now.Add(c.timeout + extra), backoffMin, map[int]*attemptError{}, false, false}
}

// preferLeader starts a call that may be copied at the leader, which saves it and the later calls a hop. Until that is
// identified, it starts at an unidentified replica.
func (f *failover) preferLeader() {
	// The other address may be dead, so the call needs time for a second attempt.
	if len(f.client.replicas) == 0 || f.client.timeout < 2*attemptTimeout {
		return
	}
	known := f.client.replicas[f.index].ids.Load()
	if known == nil || known.leader == "" || known.leader == known.own {
		return
	}
	for index, each := range f.client.replicas {
		if failedAt := each.failedAt.Load(); failedAt != nil && time.Since(*failedAt) < leaderBackoff {
			continue
		} else if ids := each.ids.Load(); ids != nil && ids.own == known.leader || ids == nil && !f.isSearching {
			f.index, f.isSearching = index, true
		}
	}
}

// advance moves to the next replica, and pauses after each round. It returns ErrUnreachable when time is up.
func (f *failover) advance(ctx context.Context, failure *attemptError) error {
	// The replica is not to blame if the caller has canceled.
	if ctx.Err() == context.Canceled {
		return ctx.Err()
	}
	// An attempt that the overall timeout cut short is less informative than the previous error.
	if time.Now().Before(f.deadline) || f.failures[f.index] == nil {
		f.failures[f.index] = failure
	}
	f.client.replicas[f.index].markFailed()
	next := (f.index + 1) % len(f.client.replicas)
	f.client.current.CompareAndSwap(int32(f.index), int32(next))
	f.index, f.attempts = next, f.attempts+1
	var pause time.Duration
	if f.attempts%len(f.client.replicas) == 0 {
		// Jitter keeps clients that failed together from retrying together.
		pause, f.pause = f.pause/2+time.Duration(rand.Int63n(int64(f.pause/2))), shorter(2*f.pause, backoffMax)
	}
	reasons, isHopeless := []string{}, len(f.failures) == len(f.client.replicas)
	for index, each := range f.client.replicas {
		if failure := f.failures[index]; failure != nil {
			reasons = append(reasons, each.address+": "+failure.reason)
			// Waiting cannot fix these. If gRPC changes its messages, the call merely runs until its timeout.
			isHopeless = isHopeless && (strings.Contains(failure.reason, "x509:") || strings.Contains(failure.reason, "like a TLS"))
		}
	}
	if ctx.Err() == nil && (isHopeless || pause >= time.Until(f.deadline)) {
		return fmt.Errorf("%w within %.1f s: %s", ErrUnreachable, time.Since(f.started).Seconds(), strings.Join(reasons, "; "))
	}
	sleep(ctx, pause)
	return ctx.Err()
}

// call is a request, as each attempt sends it.
type call struct {
	method string
	// request is a message. For a two-way stream, it is a function that starts to send the messages.
	request any
	// isLong reports whether the replica may hold the call for a long time.
	isLong  bool
	options []grpc.CallOption
}

// open sends the call to the current replica, and returns the stream of its responses.
func (f *failover) open(ctx context.Context, c call) (grpc.ClientStream, error) {
	if len(f.client.replicas) == 0 {
		return nil, fmt.Errorf(`%w: a job uses no saved context or default address: set submits = ["ACTION"] on its action `+
			"for independent jobs, or children = true for jobs that it waits for, or pass an address and a token", ErrUnreachable)
	}
	return f.client.replicas[f.index].open(ctx, c)
}

// attempt sends the call to the current replica, and reads its response into message.
func (f *failover) attempt(ctx context.Context, timeout time.Duration, c call, message any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stream, err := f.open(ctx, c)
	for err == nil {
		if err = classify(stream.RecvMsg(message), true); err == io.EOF {
			header, _ := stream.Header() // Without headers, the replica stays without an id.
			value := func(name string) string { return firstOf(header.Get(name)...) }
			f.client.replicas[f.index].ids.Store(&replicaIDs{value("stint-replica"), value("stint-leader")})
			return nil
		}
	}
	return err
}

// replica holds the connections to one replica.
type replica struct {
	address  string
	token    func(context.Context) string
	prefix   string
	security grpc.DialOption
	mutex    sync.Mutex
	// Short calls share the first connection. Long ones use the others, so that they cannot block it.
	connections []*connection
	isClosed    bool
	// ids is from its last response.
	ids atomic.Pointer[replicaIDs]
	// failedAt is when it last failed or was overtaken by a copy.
	failedAt atomic.Pointer[time.Time]
}

type replicaIDs struct{ own, leader string }

func (r *replica) markFailed() {
	now := time.Now()
	r.failedAt.Store(&now)
}

type connection struct {
	*grpc.ClientConn
	calls atomic.Int32
}

// open sends a request, and returns the stream of its responses. The caller must end ctx to release it.
func (r *replica) open(ctx context.Context, c call) (grpc.ClientStream, error) {
	conn, err := r.acquire(c.isLong)
	if err != nil {
		return nil, err
	}
	go func(ended <-chan struct{}) { <-ended; conn.calls.Add(-1) }(ctx.Done())
	if token := r.token(ctx); token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
	}
	send, isTwoWay := c.request.(func(grpc.ClientStream))
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: isTwoWay}, r.prefix+c.method, c.options...)
	if err != nil {
		return nil, classify(err, false)
	} else if isTwoWay {
		send(stream)
		return stream, nil
	} else if err := stream.SendMsg(c.request); err != nil && err != io.EOF { // After io.EOF, RecvMsg returns the cause.
		return nil, classify(err, true)
	}
	return stream, stream.CloseSend()
}

// acquire counts a call on a connection that has capacity for it, and returns that connection.
func (r *replica) acquire(isLong bool) (*connection, error) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	for i := 0; !r.isClosed; i++ {
		if i == len(r.connections) {
			reconnect := backoff.Config{BaseDelay: backoffMin, Multiplier: 2, Jitter: 0.2, MaxDelay: backoffMax}
			// The successor of Dial is missing in Debian's grpc-go. All of 1.x supports Dial.
			dialed, err := grpc.Dial("passthrough:///"+r.address, r.security, grpc.WithNoProxy(), grpc.WithDisableRetry(),
				grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: connectTimeout}),
				grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveInterval, Timeout: connectTimeout}),
				grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(responseBytesMax)))
			if err != nil {
				return nil, err
			}
			r.connections = append(r.connections, &connection{ClientConn: dialed})
		}
		if conn := r.connections[i]; !isLong || (i > 0 && conn.calls.Load() < longCallsMax) {
			conn.calls.Add(1)
			return conn, nil
		}
	}
	return nil, ErrClosed
}

func sleep(ctx context.Context, duration time.Duration) {
	ended, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	<-ended.Done()
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

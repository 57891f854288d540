// Package stint is a client for stint, a distributed job scheduler, with failover and safe retries.
//
// [Client] has methods for jobs. It is also a gRPC connection, so every generated client in package stintv0 gets the
// same failover, idempotency keys and errors:
//
//	cron, err := stintv0.NewCronsClient(client).GetCron(ctx, &stintv0.GetCronRequest{Action: "backup"})
//
// Package job runs a function as a job's process.
package stint

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stint/stint/sdk/go/internal/methods"
	"github.com/stint/stint/sdk/go/stintv0"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const healthCheck = "/grpc.health.v1.Health/Check"

// Client is a client for one cluster. It is safe for concurrent use.
type Client struct {
	// replicas is empty in a job that would need a saved context or the default addresses.
	replicas []*replica
	timeout  time.Duration
	// current is the index of the replica at which calls start.
	current     atomic.Int32
	hedging     hedging
	submissions submissions
	waits       waits
}

// Close closes all connections, and fails the calls in progress.
func (c *Client) Close() {
	for _, each := range c.replicas {
		each.mutex.Lock()
		for _, conn := range each.connections {
			_ = conn.Close() // It fails only if the connection is already closed.
		}
		each.connections, each.isClosed = nil, true
		each.mutex.Unlock()
	}
}

// Invoke implements [grpc.ClientConnInterface]. It repeats reads, idempotent writes and writes that an idempotency
// key makes safe. It generates that key if the request has none. Any other write is sent at most once.
func (c *Client) Invoke(ctx context.Context, method string, args, response any, options ...grpc.CallOption) error {
	return c.invoke(ctx, method, args, response, history{started: time.Now()}, options...)
}

// history has the facts about a call from before its request.
type history struct {
	// started is when its timeout began.
	started time.Time
	// mayHaveApplied reports whether an earlier request may have had its effect.
	mayHaveApplied bool
	// isShared marks a request for several calls. It ends at any refusal, which may concern only one of them.
	isShared bool
}

func (c *Client) invoke(ctx context.Context, method string, args, response any, h history, options ...grpc.CallOption) (err error) {
	request, key := withKey(args.(proto.Message))
	// A value that cannot be encoded must not look like a failure of the network.
	encoded, err := proto.Marshal(request)
	if err != nil {
		return fmt.Errorf("invalid request: %w", err)
	}
	isRead, isListed := methods.IsRead[method]
	isKeyed := methods.IsKeyed[method] && key != ""
	isSafe := isListed || isKeyed
	var wait time.Duration
	if waiting, ok := request.(interface{ GetWait() string }); ok {
		wait, _ = time.ParseDuration(waiting.GetWait()) // The replica rejects an invalid one.
	}
	timeout := attemptTimeout + wait
	if !isSafe {
		timeout = c.timeout // A call that cannot be repeated gets all of the remaining time.
	} else if strings.HasPrefix(method, "/stint.v0.Declarations/") {
		timeout = declareTimeout
	}
	f, unary, mayHaveApplied := c.startFailover(wait-time.Since(h.started)), call{method, request, wait > 0, options}, h.mayHaveApplied
	if isKeyed {
		f.preferLeader()
	}
	for err = ctx.Err(); err == nil; {
		// A late copy of any other write could undo a later call.
		if isRead || isKeyed {
			extra := wait + time.Duration(len(encoded))*hedgeDelayPerByte
			err = f.race(ctx, shorter(timeout, time.Until(f.deadline)), extra, unary, response.(proto.Message))
			mayHaveApplied = mayHaveApplied || f.mayOtherHaveApplied && !isRead
		} else if err = probe(ctx, f); err == nil {
			err = f.attempt(ctx, shorter(timeout, time.Until(f.deadline)), unary, response)
		}
		if refusal, ok := err.(*RefusedError); ok && mayHaveApplied && !h.isShared && refusal.RetryAfter > 0 {
			// A temporary refusal does not reveal whether the earlier attempt was applied.
			err = &attemptError{reason: refusal.Message}
		} else if ok || err == nil {
			refusalOf(err).IsRepetition = mayHaveApplied
			return err
		}
		if failure, ok := err.(*attemptError); ok {
			mayHaveApplied = mayHaveApplied || (failure.mayHaveApplied && !isRead)
			if isSafe || !mayHaveApplied {
				err = f.advance(ctx, failure)
			}
		}
	}
	if mayHaveApplied {
		return &OutcomeUnknownError{key, err}
	}
	return err
}

// probe detects a silent or unready replica, before a call that cannot be repeated. If none is ready, any will do.
func probe(ctx context.Context, f *failover) error {
	// These messages have the encoding of the health service's own, which older versions of gRPC generate for another API.
	const notServing = 2
	check, answer := call{method: healthCheck, request: &emptypb.Empty{}}, &wrapperspb.Int32Value{}
	err := f.race(ctx, shorter(attemptTimeout, time.Until(f.deadline)), 0, check, answer)
	if failure, ok := err.(*attemptError); ok {
		return &attemptError{reason: failure.reason}
	} else if answer.Value == notServing && f.attempts+1 < len(f.client.replicas) {
		return &attemptError{reason: "not ready"}
	}
	return nil
}

// withKey returns the request and its idempotency key. If the key is unset, it is generated in a copy.
func withKey(request proto.Message) (proto.Message, string) {
	field := request.ProtoReflect().Descriptor().Fields().ByName("idempotency_key")
	if field == nil || !request.ProtoReflect().IsValid() {
		return request, ""
	} else if key := request.ProtoReflect().Get(field).String(); key != "" {
		return request, key
	} else if request.ProtoReflect().Descriptor().Name() == "RunCronRequest" {
		return request, "" // Version 0.4.0 ignores this key, so a generated one would not make a repeat safe.
	}
	request, key := proto.Clone(request), newKey()
	request.ProtoReflect().Set(field, protoreflect.ValueOfString(key))
	return request, key
}

func newKey() string {
	var random [16]byte
	if _, err := rand.Read(random[:]); err != nil {
		panic(err) // The system has no source of randomness, which later versions of Go also treat as fatal.
	}
	return fmt.Sprintf("%x", random)
}

// NewStream implements [grpc.ClientConnInterface]. It fails over until the first message has arrived. After that, a
// failure is [ErrInterrupted]. A watch, [Client.Logs] and [Client.WaitAll] resume instead.
func (c *Client) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	if desc != nil && desc.ClientStreams {
		return nil, fmt.Errorf("%s: a stream of requests is not supported: use Client.Wait", method)
	}
	ctx, cancel := context.WithCancel(ctx)
	return &stream{client: c, ctx: ctx, cancel: cancel, call: call{method: method, isLong: true, options: options}}, nil
}

// stream is a stream of responses that is opened by its first read.
type stream struct {
	client *Client
	ctx    context.Context
	cancel context.CancelFunc
	call   call
	opened grpc.ClientStream
	// The state of a watch: its stream, its replica, and the index and number of its last event.
	watch watched
	index int
	seen  [2]uint64
}

func (s *stream) Context() context.Context { return s.ctx }
func (s *stream) SendMsg(request any) error {
	s.call.request = proto.Clone(request.(proto.Message))
	return nil
}
func (s *stream) CloseSend() error             { return nil }
func (s *stream) Header() (metadata.MD, error) { return nil, nil }
func (s *stream) Trailer() metadata.MD         { return nil }

func (s *stream) RecvMsg(response any) (err error) {
	if request, ok := s.call.request.(*stintv0.WatchRequest); ok {
		return s.nextEvent(request, response.(*stintv0.WatchResponse))
	}
	hasStarted := s.opened != nil
	for f := s.client.startFailover(0); err == nil; {
		if !hasStarted {
			s.opened, err = f.open(s.ctx, s.call)
		}
		if err == nil {
			if err = classify(s.opened.RecvMsg(response), true); err == nil {
				return nil
			}
		}
		if failure, ok := err.(*attemptError); ok && s.ctx.Err() != nil {
			err = s.ctx.Err()
		} else if ok && (hasStarted || (failure.mayHaveApplied && !methods.IsRead[s.call.method])) {
			err = fmt.Errorf("%w: %s", ErrInterrupted, failure.reason)
		} else if ok {
			err = f.advance(s.ctx, failure)
		}
	}
	s.cancel()
	return err
}

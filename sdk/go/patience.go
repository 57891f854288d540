package stint

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// hedging holds the usual duration of a client's calls, and its budget for sending a copy to a second replica.
type hedging struct {
	mutex sync.Mutex
	usual time.Duration
	spent int
}

func (h *hedging) delay() time.Duration {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	return -shorter(-hedgeDelayMin, -hedgeFactor*h.usual)
}

func (h *hedging) spend() bool {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	fits := h.spent < hedgeBurst*hedgeCost
	if fits {
		h.spent += hedgeCost
	}
	return fits
}

// record counts an answer that pays back some of the budget. Its duration counts if it is typical.
func (h *hedging) record(took time.Duration, isTypical bool, paid int) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	if isTypical {
		h.usual += (took - h.usual) / 8
	}
	if h.spent -= paid; h.spent < 0 {
		h.spent = 0
	}
}

// isAnswer reports whether an attempt has ended with a response, or with a refusal that any replica would give.
func isAnswer(err error) bool {
	refusal, ok := err.(*RefusedError)
	return err == nil || ok && refusal.Code != "TOO_MANY_REQUESTS"
}

// isPossiblyApplied reports whether an attempt has succeeded, or was sent and has no known outcome.
func isPossiblyApplied(err error) bool {
	failure, ok := err.(*attemptError)
	return err == nil || ok && failure.mayHaveApplied
}

// race makes an attempt. If it is overdue by extra, the first answer of it and of a copy counts, and this call and later
// ones continue at that replica.
func (f *failover) race(ctx context.Context, timeout, extra time.Duration, c call, response proto.Message) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	h, count, second, started := &f.client.hedging, len(f.client.replicas), *f, time.Now()
	copied, done := response.ProtoReflect().New().Interface(), make(chan struct{})
	var copyErr error
	var hasCopyWon, mayCopyHaveApplied bool
	timer := time.AfterFunc(extra+h.delay(), func() {
		defer close(done)
		for ctx.Err() == nil && !h.spend() {
			sleep(ctx, backoffMin/2)
		}
		// A single address may be a proxy, which chooses another replica.
		for step := 1; (step < count || step == 1) && ctx.Err() == nil; step++ {
			second.index, started = (second.index+1)%count, time.Now()
			copyErr = second.attempt(ctx, timeout, call{c.method, c.request, c.isLong, inputs(c.options)}, copied)
			if hasCopyWon = isAnswer(copyErr); hasCopyWon {
				cancel()
			}
			mayCopyHaveApplied = mayCopyHaveApplied || isPossiblyApplied(copyErr)
		}
	})
	began, paid := time.Now(), 1
	err := f.attempt(ctx, timeout, c, response)
	if cancel(); !timer.Stop() {
		<-done
		f.mayOtherHaveApplied = f.mayOtherHaveApplied || mayCopyHaveApplied
	}
	if hasCopyWon && !isAnswer(err) {
		f.mayOtherHaveApplied = f.mayOtherHaveApplied || isPossiblyApplied(err)
		f.client.replicas[f.index].markFailed()
		f.index, err, began, paid = second.index, copyErr, started, hedgeCost
		f.client.current.Store(int32(f.index))
		proto.Reset(response)
		proto.Merge(response, copied)
	}
	if isAnswer(err) {
		if f.isSearching {
			f.client.current.Store(int32(f.index))
		}
		h.record(time.Since(began), extra < hedgeDelayMin, paid)
	}
	return err
}

// inputs returns the options that do not write to the caller's variables, which two attempts must not share.
func inputs(options []grpc.CallOption) (kept []grpc.CallOption) {
	for _, option := range options {
		switch option.(type) {
		case grpc.HeaderCallOption, grpc.TrailerCallOption, grpc.PeerCallOption:
		default:
			kept = append(kept, option)
		}
	}
	return kept
}

// watched is a stream with empty messages while it is quiet. It fails if even those stay out.
type watched struct {
	opened grpc.ClientStream
	cancel context.CancelFunc
	// silences counts the attempts in a row that brought no message. The timeout grows with it, to suit a slow cluster.
	silences int
}

// next reads a message, and first opens the stream at the current replica if necessary. After an error it is closed.
func (w *watched) next(ctx context.Context, f *failover, c call, message any) (err error) {
	if w.opened == nil {
		ctx, w.cancel = context.WithCancel(metadata.AppendToOutgoingContext(ctx, "stint-heartbeats", "1"))
	}
	timeout, cancel := streamIdleTimeout, w.cancel
	for n := 1; n < w.silences && n < 5; n++ {
		timeout *= 2
	}
	var isSilent atomic.Bool
	defer time.AfterFunc(timeout, func() { isSilent.Store(true); cancel() }).Stop()
	if w.opened == nil {
		w.opened, err = f.open(ctx, c)
	}
	if err == nil {
		err = classify(w.opened.RecvMsg(message), true)
	}
	if err == nil {
		w.silences = 0
		return nil
	}
	cancel()
	if w.opened = nil; isSilent.Load() && err != io.EOF {
		w.silences++
		return &attemptError{reason: "the stream has gone silent"}
	}
	return err
}

// each reads every message of one attempt into message, and then calls handle.
func (w *watched) each(ctx context.Context, f *failover, c call, message any, handle func()) error {
	for {
		if err := w.next(ctx, f, c, message); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		handle()
	}
}

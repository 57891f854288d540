package stint

// Concurrent waits share a few streams.
//
// A stream's ids are fixed, so the waits that arrive while one opens get the next one. Beyond streamsMax, that also takes
// over the streams that are not much larger than itself, so an id is sent again only when its stream has grown.

import (
	"context"
	"errors"
	"regexp"
	"sort"
	"sync"
	"time"

	"github.com/stint/stint/sdk/go/stintv0"
	"google.golang.org/protobuf/proto"
)

var fullID = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// waits holds the waits of a client that are in progress. Its mutex also guards their lanes and groups.
type waits struct {
	mutex sync.Mutex
	// alone counts those that have their own requests.
	alone int
	lanes map[string]*lane
}

// lane holds the waits of one token.
type lane struct {
	token  string
	ctx    context.Context
	queued []*group
	open   map[*group]bool
	// opening is the group whose stream has yet to answer or fail.
	opening *group
}

// group holds the waits of one stream.
type group struct {
	waiters map[string][]*waiter
	cancel  func()
	// isHealthy reports whether its last attempt has answered. Taking over another stream would restart its timeout.
	isHealthy bool
	// abandonedAt is when a caller first gave up on an id that the stream still waits for.
	abandonedAt time.Time
}

// waiter is one call. After done is closed, it has a job, an error, or must make its own request.
type waiter struct {
	group *group
	done  chan struct{}
	job   *stintv0.Job
	err   error
}

// wait waits for a job, on a shared stream if enough other waits are in progress.
func (c *Client) wait(ctx context.Context, id string, isOfBatch bool) (*stintv0.Job, error) {
	all := &c.waits
	token, mayShare := c.sharedToken(ctx)
	all.mutex.Lock()
	if mayShare && (isOfBatch || all.alone >= aloneMin) && fullID.MatchString(id) {
		w := c.addWaiter(ctx, token, id)
		all.mutex.Unlock()
		select {
		case <-w.done:
		case <-ctx.Done():
			all.mutex.Lock()
			defer all.mutex.Unlock()
			w.group.remove(id, w)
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

func (c *Client) addWaiter(ctx context.Context, token, id string) *waiter {
	if c.waits.lanes == nil {
		c.waits.lanes = map[string]*lane{}
	}
	l := c.waits.lanes[token]
	if l == nil {
		l = &lane{token: token, ctx: detached{ctx}, open: map[*group]bool{}}
		c.waits.lanes[token] = l
	}
	w := &waiter{group: l.groupWithSpace(1), done: make(chan struct{})}
	w.group.waiters[id] = append(w.group.waiters[id], w)
	c.openNext(l)
	return w
}

func (c *Client) openNext(l *lane) {
	if l.opening == nil && len(l.queued) > 0 {
		// It stays in the queue until its goroutine runs, so that the callers that have resumed together can join.
		l.opening = l.queued[0]
		go c.read(l, l.opening)
	}
}

// read runs the stream of a group.
func (c *Client) read(l *lane, g *group) {
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	mutex := &c.waits.mutex
	mutex.Lock()
	if l.queued, g.cancel = l.queued[1:], cancel; len(l.open) >= streamsMax {
		l.takeOver(g)
	}
	l.open[g] = true
	mutex.Unlock()
	pending := func() (ids []string) {
		mutex.Lock()
		defer mutex.Unlock()
		for id := range g.waiters {
			ids = append(ids, id)
		}
		return ids
	}
	err := c.waitMessages(ctx, pending, true, func(message *stintv0.WaitJobsResponse) {
		mutex.Lock()
		defer mutex.Unlock()
		l.handle(g, message)
		c.openNext(l)
	})
	if !errors.Is(err, ErrUnreachable) {
		err = nil
	}
	mutex.Lock()
	defer mutex.Unlock()
	for id := range g.waiters {
		g.resolve(id, nil, err)
	}
	if delete(l.open, g); l.opening == g {
		l.opening = nil
	}
	if c.openNext(l); len(l.open)+len(l.queued) == 0 {
		delete(c.waits.lanes, l.token)
	}
}

// handle takes a message of a group's stream, or nil for a failed attempt.
func (l *lane) handle(g *group, message *stintv0.WaitJobsResponse) {
	g.isHealthy = message != nil
	for _, waited := range message.GetJobs() {
		g.resolve(waited.Id, waited.Job, nil)
	}
	// A job lends its place for as long as a stream has the id of a job that it has waited for.
	if len(g.waiters) == 0 {
		g.cancel()
	} else if g.isHealthy && !g.abandonedAt.IsZero() && time.Since(g.abandonedAt) > abandoned {
		g.moveTo(l.groupWithSpace(len(g.waiters)))
	}
	if l.opening == g {
		l.opening = nil
	}
}

func (l *lane) groupWithSpace(ids int) *group {
	if count := len(l.queued); count == 0 || len(l.queued[count-1].waiters)+ids > waitIDsMax {
		l.queued = append(l.queued, &group{waiters: map[string][]*waiter{}, cancel: func() {}})
	}
	return l.queued[len(l.queued)-1]
}

func (l *lane) takeOver(g *group) {
	var healthy []*group
	for other := range l.open {
		if other.isHealthy {
			healthy = append(healthy, other)
		}
	}
	sort.Slice(healthy, func(a, b int) bool { return len(healthy[a].waiters) < len(healthy[b].waiters) })
	for _, other := range healthy {
		if own, more := len(g.waiters), len(other.waiters); more > 2*own || own+more > waitIDsMax {
			return
		}
		other.moveTo(g)
	}
}

func (g *group) resolve(id string, job *stintv0.Job, err error) {
	// The first caller gets the original, which it may change, so it comes last.
	for index := len(g.waiters[id]) - 1; index >= 0; index-- {
		w := g.waiters[id][index]
		if w.job, w.err = job, err; index > 0 && job != nil {
			w.job = proto.Clone(job).(*stintv0.Job)
		}
		close(w.done)
	}
	delete(g.waiters, id)
}

func (g *group) remove(id string, w *waiter) {
	var others []*waiter
	for _, each := range g.waiters[id] {
		if each != w {
			others = append(others, each)
		}
	}
	if g.waiters[id] = others; len(others) == 0 {
		if delete(g.waiters, id); g.abandonedAt.IsZero() {
			g.abandonedAt = time.Now()
		}
	}
	if len(g.waiters) == 0 {
		g.cancel()
	}
}

// moveTo ends the stream, and gives its waits to another group.
func (g *group) moveTo(other *group) {
	for id, waiters := range g.waiters {
		for _, w := range waiters {
			w.group = other
		}
		other.waiters[id] = append(other.waiters[id], waiters...)
		delete(g.waiters, id)
	}
	g.cancel()
}

package stint

import (
	"io"

	"github.com/stint/stint/sdk/go/stintv0"
	"google.golang.org/protobuf/proto"
)

// nextEvent reads the next event of a watch, on any replica. Resuming within a log entry resends the whole entry.
func (s *stream) nextEvent(request *stintv0.WatchRequest, event *stintv0.WatchResponse) error {
	f := s.client.startFailover(0)
	if s.watch.opened != nil {
		f.index = s.index
	}
	// A restarted replica retains fewer events than the others.
	for compacted := map[int]bool{}; ; {
		s.index = f.index
		err := s.watch.next(s.ctx, f, s.call, event)
		if err == nil {
			isKnown := event.Index < s.seen[0] || event.Index == s.seen[0] && uint64(event.Number) <= s.seen[1]
			if isBookmark := event.Kind == "bookmark"; event.Kind == "" || event.Next < request.GetFrom() || !isBookmark && isKnown {
				f = s.client.startFailover(0)
				f.index = s.index
				continue
			} else if !isBookmark {
				s.seen = [2]uint64{event.Index, uint64(event.Number)}
			}
			request.From, request.FromIndex = proto.Uint64(event.Next), nil
			return nil
		}
		if Code(err) == "COMPACTED" {
			compacted[f.index] = true
		}
		_, hasFailed := err.(*attemptError)
		if hasFailed || err == io.EOF || compacted[f.index] && len(compacted) < len(s.client.replicas) {
			err = f.advance(s.ctx, &attemptError{reason: err.Error()})
		}
		if err != nil {
			s.cancel()
			return err
		}
	}
}

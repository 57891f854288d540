// Values of the standard types, for a handler to return.
package main

import (
	"bytes"
	"container/list"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/big"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

type invoice struct {
	sync.Mutex
	Cents  int
	Secret error `json:"-"`
	cached string
}

// standardValue returns the value with this index, and whether its JSON has all of it. After the last, it returns nil.
func standardValue(index int) (value any, isWhole bool) {
	queue, shared, counter, text := list.New(), new(sync.Map), new(atomic.Int64), new(strings.Builder)
	queue.PushBack(1)
	shared.Store("a", 1)
	counter.Add(1)
	text.WriteString("a")
	whole := []any{
		true, math.MaxInt64, uint64(math.MaxUint64), 0.1, "ü", [2]byte{255}, [][]byte{{255}}, map[int]string{1: "a"}, struct{}{},
		time.Unix(1, 1).UTC(), time.Hour, big.NewInt(7), big.NewRat(1, 3), []big.Int{*big.NewInt(7)}, net.IPv6loopback,
		netip.MustParseAddr("::1"), must(url.Parse("https://a/b")), url.Values{"a": {"b"}}, http.Header{"A": {"b"}},
		sql.NullString{String: "a", Valid: true}, json.RawMessage("[1]"), json.Number("1"), fs.ModeDir,
	}
	lossy := []any{
		errors.New("a"), fmt.Errorf("a: %w", fs.ErrExist), &fs.PathError{Err: fs.ErrExist}, json.Unmarshal([]byte("!"), new(int)),
		"\xff", map[string]int{"\xff": 1}, math.NaN(), 1i, make(chan int), *big.NewInt(7), bytes.NewBufferString("a"),
		strings.NewReader("a"), text, queue, shared, counter, os.Stdout, must(os.Stat("/")), time.FixedZone("a", 1),
		must(url.Parse("https://user@a/b")), reflect.ValueOf(1), context.WithValue(context.Background(), invoice{}, 1),
		struct{ cents int }{1}, map[string]any{"errors": []any{errors.New("a")}},
	}
	if all := append(whole, lossy...); index < len(all) {
		return all[index], index < len(whole)
	}
	return nil, false
}

// checkResult exits unless the JSON of a result decodes to the value, or a value that it would change was refused.
func checkResult(index int, result []byte, err error) {
	value, isWhole := standardValue(index)
	subject := fmt.Sprintf("value %d, a %T, is kept: ", index, value)
	expect(fmt.Sprint(subject, err == nil), fmt.Sprint(subject, isWhole))
	if !isWhole {
		expect(strings.Contains(err.Error(), "its result cannot be kept"), true)
		return
	}
	decoded := reflect.New(reflect.TypeOf(value))
	expect(json.Unmarshal(result, decoded.Interface()), nil)
	expect(fmt.Sprint(subject, reflect.DeepEqual(decoded.Elem().Interface(), value)), subject+"true")
}

package stint

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/BurntSushi/toml"
	"github.com/stint/stint/sdk/go/internal/jobtoken"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

const (
	// defaultAddresses are a local replica, and those of `stint dev`.
	defaultAddresses = "127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403"
	// defaultTimeout limits a call, including failover. It covers an election and a restart.
	defaultTimeout = 30 * time.Second
	// attemptTimeout limits one attempt. A replica waits 5 s before it reports that there is no leader, which is useful.
	attemptTimeout = 8 * time.Second
	// declareTimeout limits one attempt for declarations, of which a call may parse and store many thousands.
	declareTimeout = time.Minute
	// connectTimeout limits connecting, including the TLS handshake. Replicas are expected to be nearby.
	connectTimeout = 3 * time.Second
	// keepaliveInterval is the shortest that grpc-go allows. It detects a frozen replica.
	keepaliveInterval = 10 * time.Second
	// The backoff between rounds over all replicas, and between polls of a job.
	backoffMin = 50 * time.Millisecond
	backoffMax = time.Second
	// A read or a call with a key also goes to a second replica after hedgeFactor usual durations of a call, and no
	// sooner than after hedgeDelayMin. Each byte of the request adds to that.
	hedgeFactor       = 4
	hedgeDelayMin     = 250 * time.Millisecond
	hedgeDelayPerByte = 4 * time.Microsecond
	// hedgeCost answers pay for a copy that did not help. hedgeBurst copies can be sent before they are paid for.
	hedgeCost  = 10
	hedgeBurst = 20
	// streamIdleTimeout moves a silent stream to another replica. Replicas send a heartbeat every 500 ms.
	streamIdleTimeout = 1200 * time.Millisecond
	// hold is how long one request waits for a job. A silent replica is noticed only afterwards.
	hold = 2 * time.Second
	// submitWait is how long a submission waits for its job. It is short, because the caller has no id until then.
	submitWait = 500 * time.Millisecond
	// longCallsMax limits the waits and streams on one connection. A replica refuses more than 128.
	longCallsMax = 100
	// waitIDsMax is the number of ids that the API accepts in one wait.
	waitIDsMax = 10_000
	// leaderBackoff is how long a failed address is skipped when looking for the leader. It may be unreachable from here.
	leaderBackoff = time.Minute
	// aloneMin submissions, and as many waits, get their own requests before further ones share. A lone request is quickest.
	aloneMin = 4
	// requestCost is the CPU time of such a request. Sharing can add a round trip, so a distant client makes as many as fit into one.
	requestCost = 500 * time.Microsecond
	// A busy cluster looks like a distant one, so one in this many such calls first measures a bare round trip.
	distanceCheckCalls = 32
	// A shared submission is full at these jobs or bytes. A request above sharedRequestBytesMax goes alone.
	sharedJobsMax         = 1000
	sharedBytesMax        = 1 << 20
	sharedRequestBytesMax = 64 << 10
	// waitChangesMax is the number of waits that one message of their stream may add or remove.
	waitChangesMax = 1000
	// responseBytesMax is the largest response. The declarations of a large cluster arrive in one message.
	responseBytesMax = 64 << 20
)

var addressPattern = regexp.MustCompile(`^(?:(https?)://)?([\w.-]+|\[[\da-fA-F:.]+\])(?::(\d+))?((?:/[\w.~-]+)*)/*$`)

// Options configures a [Client]. The zero value selects the same cluster as the command line.
type Options struct {
	// Addresses are the replicas, as HOST:PORT or URLs. The default is STINT_ADDRESS, or the current context of `stint login`.
	Addresses []string
	// Context names a context that `stint login` has saved. It takes precedence over the environment variables.
	Context string
	// Token is the API token. The default is STINT_TOKEN.
	Token string
	// CA is the CA certificate file for verifying replicas. Setting it enables TLS. The default is STINT_CA.
	// Without it, https:// addresses are verified with the system's CAs.
	CA string
	// ServerName is the name to expect in certificates. The default is the host of each address.
	ServerName string
	// Timeout limits each call, including retries on other replicas. The default is 30 s.
	Timeout time.Duration
}

// New returns a client, which connects on its first call.
func New(o Options) (*Client, error) {
	variable := func(name string) string {
		if o.Context != "" {
			return ""
		}
		return strings.TrimSpace(os.Getenv(name))
	}
	given := firstOf(strings.Join(o.Addresses, ","), variable("STINT_ADDRESS"))
	_, isInJob := os.LookupEnv("STINT_JOB_ID") // The id is empty while an application is loaded.
	var saved Options
	// An address alone means another cluster, which must not get the context's token.
	if o.Context != "" || given == "" {
		if isInJob {
			// Only calls fail, because a program may create a client that its jobs never use.
			return &Client{}, nil
		}
		var err error
		if saved, err = loadContext(firstOf(o.Context, variable("STINT_CONTEXT"))); err != nil {
			return nil, err
		}
	}
	o.CA = firstOf(o.CA, variable("STINT_CA"), saved.CA)
	token := strings.TrimSpace(firstOf(o.Token, variable("STINT_TOKEN"), saved.Token))
	currentToken := func(context.Context) string { return token }
	if isInJob && o.Token == "" {
		// A client can serve many jobs of a process, and each job has its own token.
		currentToken = func(ctx context.Context) string {
			return firstOf(jobtoken.Of(ctx), variable("STINT_TOKEN"), token)
		}
	}
	client := &Client{timeout: o.Timeout}
	if strings.IndexFunc(token, func(r rune) bool { return r < '!' || r > '~' }) >= 0 {
		return nil, errors.New("the token has characters that are invalid in a header")
	} else if o.Timeout < 0 {
		return nil, fmt.Errorf("the timeout must not be negative, got %v", o.Timeout)
	} else if o.Timeout == 0 {
		client.timeout = defaultTimeout
	}
	for _, text := range strings.Split(firstOf(given, strings.Join(saved.Addresses, ","), defaultAddresses), ",") {
		each, err := o.parseAddress(text)
		if err != nil {
			return nil, err
		}
		each.token = currentToken
		client.replicas = append(client.replicas, each)
	}
	return client, nil
}

// parseAddress returns the replica at HOST:PORT, or at a URL whose path is the prefix of each call.
func (o Options) parseAddress(text string) (*replica, error) {
	match := append(addressPattern.FindStringSubmatch(strings.TrimSpace(text)), "", "", "", "", "")
	scheme, prefix := match[1], match[4]
	port := firstOf(match[3], map[string]string{"http": "80", "https": "443"}[scheme])
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 || scheme == "" && prefix != "" {
		return nil, fmt.Errorf("%q is not a valid address: use HOST:PORT, such as 127.0.0.1:7400, or a URL", text)
	}
	security := grpc.WithInsecure() // Its successor is missing in Debian's grpc-go.
	if scheme == "https" || scheme == "" && o.CA != "" {
		roots, err := o.authorities()
		if err != nil {
			return nil, err
		}
		config := &tls.Config{RootCAs: roots, ServerName: o.ServerName, MinVersion: tls.VersionTLS12}
		security = grpc.WithTransportCredentials(credentials.NewTLS(config))
	}
	return &replica{address: match[2] + ":" + port, prefix: prefix, security: security}, nil
}

// authorities returns the certificates in the CA file, or nil for those of the system.
func (o Options) authorities() (*x509.CertPool, error) {
	if o.CA == "" {
		return nil, nil
	}
	pem, err := os.ReadFile(o.CA)
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA certificate: %w", err)
	}
	roots := x509.NewCertPool()
	// Windows tools add a byte order mark and may write UTF-16. PEM is ASCII, so dropping the extra bytes decodes it.
	plain := strings.NewReplacer("\x00", "", "\xff\xfe", "", "\xfe\xff", "", "\xef\xbb\xbf", "").Replace(string(pem))
	if !roots.AppendCertsFromPEM([]byte(plain)) {
		return nil, fmt.Errorf("%s has no PEM certificate", o.CA)
	}
	return roots, nil
}

// loadContext returns the named or the current context, or an empty one if there is no current context.
func loadContext(name string) (Options, error) {
	var all struct {
		Current  string
		Contexts map[string]Options
	}
	base := os.Getenv("XDG_CONFIG_HOME")
	if !filepath.IsAbs(base) {
		base = filepath.Join(os.Getenv("HOME"), ".config")
	}
	file := filepath.Join(base, "stint", "contexts.toml")
	if filepath.IsAbs(file) {
		_, err := toml.DecodeFile(file, &all)
		// The parser's own message could quote a token.
		if invalid := (toml.ParseError{}); errors.As(err, &invalid) {
			err = fmt.Errorf("line %d is invalid", invalid.Position.Line)
		}
		// Another user's file counts as missing, which is common after `su`.
		isMissing := errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.ENOTDIR)
		if err != nil && !isMissing {
			return Options{}, fmt.Errorf("%s: %w; fix the file, or remove it and run `stint login`", file, err)
		}
	}
	name = firstOf(name, all.Current)
	saved := all.Contexts[name]
	if name != "" && len(saved.Addresses) == 0 {
		return saved, fmt.Errorf("there is no context %q; see `stint context list`, or add it with `stint login`", name)
	}
	if saved.CA != "" && !filepath.IsAbs(saved.CA) {
		saved.CA = filepath.Join(filepath.Dir(file), saved.CA)
	}
	return saved, nil
}

/** The client's limits and the reasons for them. */

/** The default timeout of a call, including failover. It covers an election and a restart. */
export const TIMEOUT_MS = 30_000;
/** The timeout of one attempt. A replica waits 5 s before it reports that there is no leader, which is useful. */
export const ATTEMPT_TIMEOUT_MS = 8_000;
/** The timeout of one attempt for declarations, of which a call may parse, compare and store many thousands. */
export const DECLARE_TIMEOUT_MS = 60_000;
/** The timeout for connecting, including the TLS handshake. Replicas are expected to be nearby. */
export const CONNECT_TIMEOUT_MS = 3_000;
/** The keepalive interval and timeout. A frozen replica is detected after twice this. */
export const KEEPALIVE_MS = 4_000;
/** The backoff between rounds over all replicas, and between polls of a job. */
export const BACKOFF_MIN_MS = 50;
export const BACKOFF_MAX_MS = 1_000;
/** A read or a call with a key also goes to a second replica after this many usual durations of a call. */
export const HEDGE_FACTOR = 4;
/** The least time before that, and what each byte of the request adds to it. */
export const HEDGE_DELAY_MIN_MS = 250;
export const HEDGE_MS_PER_BYTE = 0.004;
/** The answers that pay for a copy which did not help, and the copies that can be sent before they are paid for. */
export const HEDGE_COST = 10;
export const HEDGE_BURST = 20;
/** How long a failed address is skipped when looking for the leader. It may be unreachable from this client. */
export const LEADER_BACKOFF_MS = 60_000;
/** A stream moves to another replica after this long without a message. Replicas send a heartbeat every 500 ms. */
export const STREAM_IDLE_MS = 1_200;
/** How long one request waits for a job. A silent replica is noticed only afterwards. */
export const HOLD_MS = 2_000;
/** How long a submission waits for its job. It is short, because the caller has no id until then. */
export const SUBMIT_WAIT_MS = 500;
/** The waits and streams on one connection. A replica refuses more than 128. */
export const LONG_CALLS_MAX = 100;
/** The ids that the API accepts in one wait. */
export const WAIT_IDS_MAX = 10_000;
/** The submissions, and the waits, that get their own requests before further ones share. A lone request is quickest. */
export const ALONE_MIN = 4;
/** The CPU time of such a request. Sharing can add a round trip, so a distant client makes as many as fit into one. */
export const REQUEST_COST_MS = 0.5;
/** A busy cluster looks like a distant one, so one in this many such calls first measures a bare round trip. */
export const DISTANCE_CHECK_CALLS = 32;
/** The jobs and the bytes at which a shared submission is full. A larger request than the last limit goes alone. */
export const SHARED_JOBS_MAX = 1000;
export const SHARED_BYTES_MAX = 1 << 20;
export const SHARED_REQUEST_BYTES_MAX = 64 << 10;
/** The waits that one message of their stream may add or remove. */
export const WAIT_CHANGES_MAX = 1000;
/** The bytes that a replica may send ahead. HTTP/2's default of 64 KiB costs a round trip for a few large jobs. */
export const WINDOW_BYTES = 1 << 20;
/** The largest response. The declarations of a large cluster arrive in one message. */
export const RESPONSE_BYTES_MAX = 64 << 20;
/** Errors are sent in headers, and one that lists the problems of a jobs file can be long. */
export const HEADER_BYTES_MAX = 1 << 20;
/** The characters of a stack trace that are stored as a failure's reason. They must fit in a result of 64 KiB. */
export const REASON_LENGTH_MAX = 20_000;
/** The longest deadline that a gRPC header can express in milliseconds. */
export const DEADLINE_MAX_MS = 99_999_999;
/** Node.js refuses new streams while a connection has more MB than this to send. Its default of 10 is three batches. */
export const SESSION_MEGABYTES_MAX = 1 << 20;
/** How long a finished job's remaining callbacks get before its process is retired. Closing a socket takes a few ms. */
export const LEFTOVER_WAIT_MS = 25;
/** The part of that time after which pending promises are worth a garbage collection, which is cheaper than a restart. */
export const LEFTOVER_COLLECT_MS = 3;
/** The turns of the event loop before a warm job: for timers, a connection's last data, its end, and its closing. */
export const WAKE_TURNS = 4;
/** The pause from which a job gets those turns. A shorter one, as within a series, is no worse than any synchronous code. */
export const WAKE_PAUSE_MIN_MS = 1;
/** The bytes of the next job's variables that one read takes. They usually fit. */
export const READ_BYTES = 64 << 10;
/** How long a finished job waits for a logger's thread to take its lines. The thread may still be starting. */
export const TRANSPORT_FLUSH_MS = 10_000;
/** How long it then waits for the writes. Each job pays this if another thread of its process is always busy. */
export const TRANSPORT_WRITE_MS = 250;
/** The default number of an application's jobs that one process runs. It bounds leaks. */
export const APPLICATION_REUSE = 1000;
/** The cluster's limits that eager mode applies. The large ones hold with `large_values`, as in an application. */
export const VARIABLE_BYTES_MAX = 128 << 10;
export const PARAMETERS_BYTES_MAX = 256 << 10;
export const LARGE_PARAMETERS_BYTES_MAX = (1 << 20) + (128 << 10);
export const RESULT_BYTES_MAX = 64 << 10;
export const LARGE_RESULT_BYTES_MAX = 1 << 20;
export const BATCH_BYTES_MAX = 4 << 20;
export const BATCH_JOBS_MAX = 10_000;
export const RETRIES_MAX = 1000;
export const PRIORITY_MAX = 100;
/** The length of a chain of jobs that submit each other in eager mode, where no delay would end it. */
export const EAGER_DEPTH_MAX = 100;
/** The attempts after which a snooze counts as a failure in eager mode, where no time passes. */
export const EAGER_ATTEMPTS_MAX = 1000;
/** The ports for a test cluster. They are below Linux's ephemeral range, so no outgoing connection takes one. */
export const TEST_PORT_FIRST = 20_000;
export const TEST_PORTS = 12_000;
/** How long a test cluster may take to start on a busy machine. */
export const TEST_CLUSTER_TIMEOUT_MS = 120_000;
/** The schedules that `deploy` names. An application may have one for each of its users. */
export const WARNINGS_MAX = 20;
/** The number of files that a worker watches. */
export const WATCHED_FILES_MAX = 5000;
/** The highest `version` of a definition. A description lists all earlier ones. */
export const VERSION_MAX = 1000;
/** The delay of a job that has reached a worker without the code for it. */
export const OTHER_CODE_SNOOZE_MS = 10_000;
/** How long a job waits for the deployment of an action that it submits. It holds its slot. */
export const DEPLOYMENT_WAIT_SECONDS = 900;

/** The attempts for which a job waits if the code cannot read its version. The delay grows with each, for about an hour. */
export const MISFIT_ATTEMPTS_MAX = 26;
/** The output in one message to the worker, and the result. The worker accepts no more. */
export const OUTPUT_MESSAGE_BYTES_MAX = 64 << 10;
export const RESULT_MESSAGE_BYTES_MAX = 64 << 20;
/** How long a retired shared process waits for its shutdown hooks and remaining work. The worker kills it after 5 s. */
export const SHUTDOWN_MS = 4_000;
/** The unsent output from which a stream that is piped to `process.stdout` waits. */
export const UNSENT_BYTES_MAX = 256 << 10;
/** Output waits for the end of the event loop's turn only if the last write to the worker is this recent. */
export const OUTPUT_DELAY_MS = 5;

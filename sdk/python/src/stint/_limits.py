"""The client's limits and the reasons for them. Times are in seconds."""

# The default timeout of a call, including failover. It covers an election and a restart.
TIMEOUT = 30.0
# The timeout of one attempt. A replica waits 5 s before it reports that there is no leader, and that error is useful.
ATTEMPT_TIMEOUT = 8.0
# The timeout for declarations. One call may parse, compare and store many thousands.
DECLARE_TIMEOUT = 60.0
# The timeout for connecting, including the TLS handshake. Replicas are expected to be nearby.
CONNECT_TIMEOUT = 3.0
# The keepalive interval and timeout. A frozen replica is detected after twice this.
KEEPALIVE = 4.0
# The backoff between rounds over all replicas, and between polls of a job.
BACKOFF_MIN = 0.05
BACKOFF_MAX = 1.0
# A read or a call with a key is also sent to a second replica after this many usual durations of a call, and no sooner
# than after the delay. A large request adds to the delay.
HEDGE_FACTOR = 4
HEDGE_DELAY_MIN = 0.25
HEDGE_DELAY_PER_BYTE = 4e-6
# The answers that pay for a copy which did not help, and the copies that can be sent before they are paid for.
HEDGE_COST = 10
HEDGE_BURST = 20
# How often a call checks both of its attempts, or the budget for a second one.
HEDGE_POLL_INTERVAL = 0.01
# A stream moves to another replica after this long without a message. Replicas send a heartbeat every 0.5 s.
STREAM_IDLE_TIMEOUT = 1.2
# The largest response. The declarations of a large cluster arrive in one message.
RESPONSE_BYTES_MAX = 64 << 20
# Errors are sent in headers, and one that lists the problems of a file exceeds gRPC's default of 8 KiB.
HEADER_BYTES_MAX = 1 << 20
# How long a failed address is skipped when looking for the leader. It may be unreachable from this client.
LEADER_PROBE_BACKOFF = 60.0
# The number of cached default clients for functions: one for threads, and one for each event loop.
SHARED_CLIENTS_MAX = 8
# The size of a traceback stored as the reason for a failure. A job's result holds 64 KiB.
TRACEBACK_BYTES_MAX = 60 << 10
# The number of validation errors reported for one value. Every element of a long list may be invalid.
PROBLEMS_MAX = 3
# How long a replica holds a call for one job that has not finished. A silent replica is noticed only afterwards.
HOLD = 2.0
# The same for a submission. It is short, because the caller does not have the job's id until then.
SUBMIT_HOLD = 0.5
# The number of held calls of one client. Further waiters poll, so that a connection's streams are never used up.
HOLDS_MAX = 100
# The submissions, and the waits, that get their own requests before further ones share. A lone request is quickest.
ALONE_MIN = 4
# The CPU time of such a request. Sharing can add a round trip, so a distant client makes as many as fit into one.
REQUEST_COST = 0.0005
# A busy cluster looks like a distant one, so one in this many such calls first measures a bare round trip.
DISTANCE_CHECK_CALLS = 32
# The jobs and the bytes at which a shared submission is full. A larger request than the last limit goes alone.
SHARED_JOBS_MAX = 1000
SHARED_BYTES_MAX = 1 << 20
SHARED_REQUEST_BYTES_MAX = 64 << 10
# The waits that one message of their stream may add or remove.
WAIT_CHANGES_MAX = 1000
# The number of ids in one wait stream, which is the API's limit.
WAIT_IDS_MAX = 10_000
# The size of the environment variable that carries an argument, which is Linux's limit.
VARIABLE_BYTES_MAX = 128 << 10
# The number of queued jobs of one action that a deployment checks. Reading them takes about a second.
CHECKED_JOBS_MAX = 10_000
# The number of schedules that a deployment names if the new code does not fit them.
NAMED_SCHEDULES_MAX = 100
# The length of a code fingerprint in hexadecimal digits. It only has to differ from the previous one.
REVISION_DIGITS = 16
# The ports for a test cluster. They are below Linux's ephemeral range, so no outgoing connection takes one.
TEST_PORTS = range(20_000, 32_000)
# How long a test cluster may take to start on a busy machine.
TEST_CLUSTER_TIMEOUT = 120.0
# The length of a progress message, which is the API's limit.
PROGRESS_BYTES_MAX = 200
# How long a job's threads and tasks get to finish before their process is retired, and how often they are checked. It
# is enough for work that the job has canceled without waiting for it.
LEFTOVER_TIMEOUT = 0.1
LEFTOVER_POLL_INTERVAL = 0.002
# How long a retired process then waits for those threads. A worker waits as long for background processes.
LEFTOVER_EXIT_TIMEOUT = 30.0
# The size of gevent's thread pool, in which each busy connection occupies a thread. A client may have 1,024 streams.
GEVENT_THREADS_MAX = 1100
# The default number of Django tasks, or jobs of an application, that one process runs. It bounds leaks.
TASK_REUSE = 1000
# The number of deferred Django tasks whose job ids a process remembers. It searches the cluster for the others.
DEFERRED_IDS_MAX = 10_000
# How far from its expected time that search looks for a job: after a usual request, and after a long transaction.
DEFERRED_SEARCH_MARGINS = (10, 600, 86_400)
# The pause between two jobs from which the event loop catches up first. A busy process does not pay for that.
WAKE_PAUSE_MIN = 0.01
# The iterations that this takes: a connection's last data, its end, the close callback, and the tasks that it wakes.
WAKE_TURNS = 8
# How long a finished job waits for its queued log records, and how often it checks. A handler may use the network.
LOG_FLUSH_TIMEOUT = 5.0
LOG_FLUSH_POLL_INTERVAL = 0.0005
# How long a fork waits for the threads of known libraries to become idle, and how often it checks.
THREAD_IDLE_TIMEOUT = 2.0
THREAD_IDLE_POLL_INTERVAL = 0.002
# How long it waits for an unknown thread, which may be starting a server.
THREAD_START_TIMEOUT = 0.5
# How long a process that could not be forked waits at exit for the import's threads. They may never end.
IMPORT_EXIT_TIMEOUT = 2.0
# The number of tasks and threads whose stacks a stopped job prints. It may have thousands.
STACKS_MAX = 50
# The delay of a job that has reached a worker without the code for it. Its 1,000 attempts then last for hours.
OTHER_CODE_SNOOZE = 10.0
# The attempts for which a job waits if the code cannot take its values. The delay grows, for about an hour in all.
MISFIT_ATTEMPTS_MAX = 26
# How long a job waits for the deployment of a function that it submits, and how often it tries. It holds its slot.
DEPLOYMENT_TIMEOUT = 900.0
DEPLOYMENT_POLL_INTERVAL = 1.0
# The number of files that a worker watches.
WATCHED_FILES_MAX = 5000
# The number of directories whose application a process remembers: its own, and those of its modules with jobs.
PROJECT_DIRECTORIES_MAX = 256
# How often `deploy --watch` looks for saved files.
WATCH_INTERVAL = 0.3

# The cluster's limits, which eager mode applies too.
RESULT_BYTES_MAX = 64 << 10
ENCODING_BYTES_MAX = 64 << 10
PARAMETERS_BYTES_MAX = 256 << 10
LARGE_RESULT_BYTES_MAX = 1 << 20
LARGE_PARAMETERS_BYTES_MAX = (1 << 20) + (128 << 10)
BATCH_JOBS_MAX = 10_000
BATCH_BYTES_MAX = 4 << 20
UNIQUE_KEY_BYTES_MAX = 128
IDEMPOTENCY_KEY_BYTES_MAX = 255
NAME_BYTES_MAX = 128
PRIORITY_MAX = 100
RETRIES_MAX = 1000
ATTEMPTS_MAX = 1000
GENERATIONS_MAX = 8
# The output in one message of a shared process, and the result. The worker accepts no more.
OUTPUT_MESSAGE_BYTES_MAX = 64 << 10
RESULT_MESSAGE_BYTES_MAX = 64 << 20
# Output waits for the event loop's next turn only if the last write to the worker is this recent.
OUTPUT_DELAY = 0.005
# The pause between two checks that the threads and child processes of an aborted job have ended.
STOPPED_WORK_PAUSE = 0.02
# How long a retired shared process waits for its remaining tasks. Its exit hooks get the rest of the worker's 5 s.
SHUTDOWN_TIMEOUT = 2.0

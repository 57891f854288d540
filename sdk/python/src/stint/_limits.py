"""Every bound of the client, with its reason. Times are seconds."""

# How long a call looks for a replica that answers: enough for an election and a restart.
TIMEOUT = 30.0
# A replica waits 5 s for a leader before it says that there is none, and that answer is worth having.
ATTEMPT_MAX = 8.0
# Many thousands of declarations are read, compared and stored in one call.
DECLARE_MAX = 60.0
# To connect, with the handshake of TLS: replicas are not far away.
CONNECT_MAX = 3.0
# A frozen replica is given up after twice this: a ping is sent, and is not answered.
PING = 4.0
# Pauses between rounds over all replicas, and between looks at a job. An election takes about a second.
PAUSE_MIN = 0.05
PAUSE_MAX = 1.0
# Output is asked for anew after so long: a replica that is cut off keeps its streams open and says nothing.
LOGS_MAX = 15.0
# A watch that is well may be silent for so long.
BOOKMARK_INTERVAL = 10.0
# The declarations of a large cluster are one message.
ANSWER_BYTES_MAX = 64 << 20
# An error travels in headers, and one that lists the mistakes of a text exceeds gRPC's 8 KiB.
HEADER_BYTES_MAX = 1 << 20
# An address that has failed is tried again as the leader's after so long: it may be out of this client's reach.
LEADER_AGAIN = 60.0
# Shared clients of functions that stay open: one for threads, and one for each event loop.
SHARED_CLIENTS_MAX = 8
# What is kept of a traceback as the reason of a failure. The record of a job holds 64 KiB.
TRACEBACK_BYTES_MAX = 60 << 10
# What is told of a value of the wrong type: each element of a long list may be wrong.
PROBLEMS_MAX = 3

package import KVBase
import KVListening
package import KVRequests
package import KVService

/// The memory and processor time that the process uses.
package struct ProcessUsage: Sendable {
    /// Memory that is resident now, in bytes.
    package var residentBytes: UInt64
    /// The peak of resident memory, in bytes.
    package var residentBytesPeak: UInt64
    package var userMicroseconds: UInt64
    package var systemMicroseconds: UInt64

    package init(
        residentBytes: UInt64,
        residentBytesPeak: UInt64,
        userMicroseconds: UInt64,
        systemMicroseconds: UInt64
    ) {
        self.residentBytes = residentBytes
        self.residentBytesPeak = residentBytesPeak
        self.userMicroseconds = userMicroseconds
        self.systemMicroseconds = systemMicroseconds
    }
}

package struct RESPSettings: Sendable {
    package var node: NodeID
    package var softwareVersion: String
    /// The kind of Redis server that the listener presents; for a sentinel, use `serve(as:)`.
    package var role = ListenerRole.standalone
    /// The consistency of a connection's reads, unless it has sent READONLY to the cluster listener.
    package var consistency = Consistency.linearizable
    /// If a pipeline's next commands would wait more often, they are offered to the coordinator; nil if they never are.
    ///
    /// The coordinator needs three commits, and should save at least as many.
    package var pipelineWaitsMax: Int? = 6
    /// Tests turn this off to exercise the ordinary paths, which the commands of a stopped sequence take.
    package var sendsSequences = true
    /// The sentinel's state, if that is the listener's role.
    private(set) var sentinel: Sentinel?
    /// How many bytes of commands a client may queue.
    package var queuedBytesMax = Limit.queuedCommandBytes.value
    /// The maximum total size of the arguments of a script or a collection command, in bytes.
    package var argumentBytesMax = Limit.argumentBytes.value
    /// The maximum total size of all clients' buffered commands, in bytes.
    ///
    /// A client that pushes the total over this limit is disconnected.
    package var inputBytesTotalMax = 512 << 20
    package var watchedKeysMax = Limit.watchedKeys.value
    /// How many slow commands are remembered unless CONFIG SET says otherwise.
    package var slowLogLengthDefault = 128
    /// The slow log's threshold, until CONFIG SET changes it.
    package var slowLogMicrosecondsDefault: Int64 = 10_000
    /// Commands that take at least this long are added to the node's slow log; 0 disables this.
    package var slowNanoseconds: UInt64 = 0
    package var connectionsMax = 10_000
    package var argumentsMax = Limit.commandArguments.value
    /// The size limit of one command, which leaves room for two values of the maximum size.
    package var commandBytesMax = Limit.commandBytes.value
    /// How many bytes of input an unauthenticated client may buffer, if a login is required.
    package var unauthenticatedBytesMax = 64 * 1024
    /// How long a client may take to authenticate, if a login is required.
    package var authenticationTimeout: Duration = .seconds(10)
    /// How long a client may stay idle; zero for no limit.
    package var idleTimeout: Duration = .seconds(3_600)
    /// How long a connection may be silent before TCP probes it; zero for never.
    package var keepAliveDelay: Duration = KeepAlive.usualDelay
    /// The time limit for receiving a command, measured from the end of the previous command.
    package var commandTimeout: Duration = .seconds(60)
    /// How long a client may leave replies unread.
    package var writeTimeout: Duration = .seconds(60)
    /// How long a command waits for the writes of a closed connection.
    package var requestTimeout: Duration = .seconds(5)
    /// How long an inline command may be.
    package var inlineBytesMax = 64 * 1024
    /// Reading from a client pauses while this many of its requests are unanswered.
    package var requestsInFlightMax = Limit.requestsInFlight.value
    /// A connection yields to other connections after writing this many bytes of replies.
    package var turnOutputBytesMax = Limit.turnOutputBytes.value
    /// A client's commands wait while that client has this many bytes of unread replies.
    package var unreadBytesMax = Limit.unreadBytes.value
    /// The most keys that the running commands with very many keys have together, unless one runs alone.
    package var slicedKeysMax = 32 * Limit.stepKeys.value
    /// How many bytes of waiting commands are read from a client whose socket is full.
    ///
    /// Reading also pauses while half of `buffers` is used.
    package var readAheadBytesMax = Limit.readAheadBytes.value
    /// A client with more bytes of unread replies is disconnected as soon as it stops reading.
    package var outputBytesMax = 256 << 20
    /// The maximum total size of all clients' unread replies, in bytes.
    ///
    /// Above it, clients that have stopped reading are disconnected.
    package var outputBytesTotalMax = 512 << 20
    /// The longest reply that is built whole, as for MGET or EXEC; the limits on unread replies leave room for it.
    package var wholeReplyBytesMax = 0
    /// The buffer budget shared by all of the node's listeners; nil if only this listener's limits apply.
    package var buffers: ByteBudget?
    /// The node's memory for replies; nil if replies never wait for memory.
    package var replies: ReplyBudget?
    /// A subscriber or tracking client is disconnected if a push arrives while it has more than this many unread bytes.
    package var pushBytesMax = 32 << 20
    /// The maximum number of keys tracked for client-side caching; CONFIG SET can change it.
    package var trackedKeysMax = 1_000_000
    /// How much memory the tracked keys may take.
    package var trackedBytesMax = 256 << 20
    /// How many requests a batch holds at most before it is submitted.
    package var batchRequestsMax = Limit.batchRequests.value
    /// How many bytes a batch holds before it is submitted.
    package var batchBytesMax = Limit.batchBytes.value
    package var scripts = ScriptSettings()
    /// KEYS fails if more keys than this match.
    package var keysMax = 1_000_000
    /// How long a client may take to read a fatal error and close its side of the connection.
    package var lingerTimeout: Duration = .seconds(5)
    /// How many bytes of input are dropped after a fatal error before the connection is closed anyway.
    package var lingerBytesMax = 32 << 20
    /// How long `stop()` waits for pending replies.
    package var stopDeadline: Duration = .seconds(5)

    /// Carries out ACL SETUSER and DELUSER; if nil, they are refused.
    package var changeUsers: UserChanging?
    /// Measures the process for INFO; if nil, INFO omits those fields.
    package var processUsage: (@Sendable () -> ProcessUsage)?
    /// The wall clock, in milliseconds since 1970.
    package var now: @Sendable () -> UInt64
    /// The source of random seeds and ids, which the simulator replaces.
    package var random: @Sendable () -> UInt64 = { .random(in: .min ... .max) }
    /// The node's administrative state, such as pauses and monitors.
    ///
    /// This is a reference, so all listeners that are created from copies of these settings share the same state.
    let oversight = Oversight()
    /// The source of client ids, which all listeners of a node must share.
    package var clientIDs = ClientIDs()

    package init(node: NodeID, softwareVersion: String, now: @escaping @Sendable () -> UInt64) {
        self.node = node
        self.softwareVersion = softwareVersion
        self.now = now
    }

    /// Whether clients are redirected to the leader of a key's shard, as in Redis Cluster, instead of being proxied.
    package var isRedirecting: Bool { role == .cluster }

    /// Turns the listener into a sentinel, whose commands are all short.
    package mutating func serve(as sentinel: Sentinel) {
        (role, self.sentinel) = (.sentinel, sentinel)
        commandBytesMax = unauthenticatedBytesMax
        // Turn the slow log off, because a sentinel query may deliberately wait until there is a master again.
        slowNanoseconds = 0
    }

    /// Raises the size limits for commands and transactions to match `limits.atomic_bytes`.
    ///
    /// It never lowers them.
    package mutating func raiseLimits(toAtomicBytes bytes: Int) {
        queuedBytesMax = max(queuedBytesMax, bytes)
        argumentBytesMax = max(argumentBytesMax, bytes)
        argumentsMax = max(argumentsMax, bytes / MemoryLayout<ArgumentRange>.size)
        commandBytesMax = max(commandBytesMax, 2 * bytes)
        inputBytesTotalMax = max(inputBytesTotalMax, 4 * bytes)
        wholeReplyBytesMax = max(wholeReplyBytesMax, bytes + turnOutputBytesMax)
        outputBytesMax = max(outputBytesMax, wholeReplyBytesMax)
    }
}

extension Int {
    /// This limit on a command's bytes, plus room for a key and framing if it barely admits the longest element.
    var withRoomForElement: Int { self < Limits.valueBytesMax ? self : Swift.max(self, Limits.batchBytesMax) }
}

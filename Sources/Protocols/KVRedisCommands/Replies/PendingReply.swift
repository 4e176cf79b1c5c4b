import KVBase
import KVRequests
import NIOCore

/// How the service's reply is converted into the reply of a Redis command.
enum ReplyShape: UInt8 {
    /// `+OK`, or null if the condition failed (SET).
    case ok
    /// The value or null (GET); for writes, the previous value (SET … GET, GETSET, GETDEL).
    case value
    /// 1 if the request succeeded, otherwise 0 (SETNX, and DEL or EXISTS with one key).
    case flag
    /// The reply's integer, or 0 if the key is absent (INCR, APPEND, EXPIRE).
    case number
    /// The length of the value, or 0 if the key is absent.
    case length
    /// The encoded result of a collection command.
    ///
    /// The four expiry shapes below also accept such results.
    case result
    /// The reply is produced by the `Aggregate.convert` closure, as for DUMP and RESTORE.
    case converted
    /// The type's name, or `+none`.
    case type
    /// The TTL, rounded to seconds; −1 if the key has no expiry, and −2 if it is absent.
    case secondsToLive
    case millisecondsToLive
    /// The expiry in seconds since 1970; −1 if there is none, and −2 if the key is absent.
    case expiryInSeconds
    case expiryInMilliseconds
    /// The number of requests that succeeded (DEL or EXISTS with several keys).
    case sum
    /// An array with the value of each request (MGET).
    case values
    /// `+OK` once all requests are done (MSET).
    case allOK
    /// `+OK` once the versions of all keys are known (WATCH).
    case watched
    /// `+OK`, or an error if the source is absent (RENAME).
    case renamed
    /// 1 or 0, or an error if the source is absent (RENAMENX).
    case renamedIfAbsent
    /// The reference count that Redis would report, or null if the key is absent (OBJECT REFCOUNT).
    case references
    /// The error in `Aggregate.errorLine` if the key exists, and null otherwise; used by GETEX with an invalid expiry.
    case errorWherePresent
    /// The replies of the commands in `Aggregate.capture`: an array (EXEC), or a single reply (KV.SESSION).
    case transaction
    /// The command's handler writes the reply itself.
    case custom

    /// Whether the reply depends on the present time.
    var isTimeToLive: Bool { self == .secondsToLive || self == .millisecondsToLive }

    /// Whether a command with this reply shape makes a single request, so that its `Aggregate` only carries parameters.
    var isWhole: Bool {
        self == .transaction || self == .errorWherePresent || self == .converted
    }
}

/// Collects the service's replies for one Redis command, and holds the parameters for formatting the command's reply.
///
/// A command may make several requests, each of which is called a *part*.
final class Aggregate {
    var remaining: Int
    /// How many parts took effect.
    var sum: Int64 = 0
    /// How many parts wrote something.
    var writes = 0
    var errorLine: String?
    /// Whether the values together have exceeded their limit.
    var isTooLong = false
    var outcome = 0
    /// For MGET: the position of each value in `bytes`; a negative count means null.
    var values: [ArgumentRange]
    var bytes: [UInt8] = []
    /// The highest part index received so far, plus one.
    var partEnd = 0
    /// MGET: how many values have already been written.
    var sentCount = 0
    /// The versions of the keys that a WATCH command has read.
    var versions: [UInt64] = []
    /// The captured commands of an EXEC or KV.SESSION.
    var capture: Capture?
    /// Converts a successful reply to RESP and writes it to `output`.
    var convert: ((_ reply: OwnedReply, _ output: inout ByteBuffer, _ isRESP3: Bool) -> Void)?
    /// The key of a lone DUMP, kept in case its collection comes in pages.
    var dumped: (key: [UInt8], consistency: Consistency)?
    /// An XREAD of several slots, kept in case its reply is too long for one piece.
    var streamRead: StreamRead?
    /// The turn of a command with very many keys.
    var turn: Turns.Turn?

    init(parts: Int, keepsValues: Bool) {
        remaining = parts
        versions = []
        values = keepsValues ? Array(repeating: Self.null, count: parts) : []
    }

    private static var null: ArgumentRange { ArgumentRange(offset: 0, count: -1) }

    func expectValues(_ count: Int) { values += repeatElement(Self.null, count: count) }
}

/// A command whose reply has not arrived yet, or is waiting for earlier replies.
///
/// It holds no references, because every command copies it.
struct PendingReply {
    /// Whether a command reads or writes, which decides how later commands are ordered after it.
    enum Access: UInt8 {
        case none
        case read
        case write
    }

    var shape: ReplyShape
    var access: Access
    var isRESP3: Bool
    /// Whether CLIENT REPLY has suppressed this command's reply.
    var isSilent = false
    var isDone = false
    /// Whether the command is sent as a write although it only reads.
    var isLoggedRead = false
    /// The command's index in the table.
    var command: CommandTable.Index
    /// When the command was received, in nanoseconds of uptime.
    var startedAt: UInt64
    /// The position of the encoded reply in the stash, once `isDone` is set.
    var stashOffset = 0
    var stashCount = 0
    fileprivate(set) var hasAggregate = false
    /// The slot and consistency with which to fetch the rest of a long reply; nil if the reply is never split.
    var source: (slot: Slot, consistency: Consistency)?
}

/// A ring buffer of a client's unanswered commands, indexed by sequence number.
///
/// The slots `head ..< tail` are live. The slot at `head` is never done, because a finished reply there is written
/// immediately. The ring doubles when it is full.
struct PendingReplies {
    private var slots: ContiguousArray<PendingReply>
    /// The aggregate of each slot; empty until a command needs one.
    private var aggregates: ContiguousArray<Aggregate?> = []
    /// The number of the oldest unanswered command.
    private(set) var head: UInt64 = 0
    /// The number that the next command gets.
    private(set) var tail: UInt64 = 0
    /// Encoded replies that arrived out of order and are waiting for earlier ones.
    var stash = ByteBuffer()

    private static var vacant: PendingReply {
        PendingReply(shape: .custom, access: .none, isRESP3: false, command: 0, startedAt: 0)
    }

    init() {
        slots = ContiguousArray(repeating: Self.vacant, count: 16)
    }

    var count: Int { Int(tail - head) }
    var isEmpty: Bool { head == tail }

    /// Adds a command, and returns its sequence number.
    mutating func append(_ reply: PendingReply) -> UInt64 {
        if count == slots.count { grow() }
        slots[Int(tail) & (slots.count - 1)] = reply
        tail += 1
        return tail - 1
    }

    /// Accesses the reply slot for a sequence number, which must be in `head ..< tail`.
    subscript(_ sequence: UInt64) -> PendingReply {
        get {
            precondition(sequence >= head && sequence < tail, "reply \(sequence) is not among \(head) ..< \(tail)")
            return slots[Int(sequence) & (slots.count - 1)]
        }
        _modify {
            precondition(sequence >= head && sequence < tail, "reply \(sequence) is not among \(head) ..< \(tail)")
            yield &slots[Int(sequence) & (slots.count - 1)]
        }
    }

    subscript(aggregateOf sequence: UInt64) -> Aggregate? {
        get { self[sequence].hasAggregate ? aggregates[Int(sequence) & (slots.count - 1)] : nil }
        set {
            guard newValue != nil || self[sequence].hasAggregate else { return }
            if aggregates.isEmpty { aggregates = ContiguousArray(repeating: nil, count: slots.count) }
            aggregates[Int(sequence) & (slots.count - 1)] = newValue
            self[sequence].hasAggregate = newValue != nil
        }
    }

    /// Whether the command only reads, even if it goes through the log.
    func changesNothing(_ sequence: UInt64) -> Bool {
        self[sequence].access == .read || self[sequence].isLoggedRead
            || self[aggregateOf: sequence]?.capture?.changesNothing == true
    }

    func contains(_ sequence: UInt64) -> Bool { sequence >= head && sequence < tail }

    /// Removes the oldest command, whose reply is already in `output`, and writes the finished replies that follow it.
    mutating func advance(_ output: inout ByteBuffer) {
        head += 1
        while head < tail {
            let index = Int(head) & (slots.count - 1)
            guard slots[index].isDone else { return }
            if let bytes = stash.getSlice(at: slots[index].stashOffset, length: slots[index].stashCount) {
                output.writeImmutableBuffer(bytes)
            }
            head += 1
        }
        if stash.writerIndex > 0 { emptyStash() }
    }

    /// Marks a command as done after its reply has been appended to the stash at `offset`.
    mutating func stashed(_ sequence: UInt64, from offset: Int) {
        self[sequence].isDone = true
        self[sequence].stashOffset = offset
        self[sequence].stashCount = stash.writerIndex - offset
    }

    /// Removes sent replies from the stash once they make up over half of it.
    ///
    /// Otherwise a stash that is never empty would grow forever.
    mutating func compactStash() {
        guard stash.writerIndex > 64 * 1024 else { return }
        var live = 0
        for sequence in head..<tail where self[sequence].isDone { live += self[sequence].stashCount }
        guard stash.writerIndex > 2 * live else { return }
        var kept = ByteBuffer()
        kept.reserveCapacity(live)
        for sequence in head..<tail where self[sequence].isDone {
            let offset = kept.writerIndex
            if let bytes = stash.getSlice(at: self[sequence].stashOffset, length: self[sequence].stashCount) {
                kept.writeImmutableBuffer(bytes)
            }
            self[sequence].stashOffset = offset
        }
        stash = kept
    }

    /// Frees the memory of an empty ring.
    mutating func shrink() {
        precondition(isEmpty, "\(count) commands are unanswered")
        (slots, aggregates, stash) = (ContiguousArray(repeating: Self.vacant, count: 16), [], ByteBuffer())
    }

    private mutating func emptyStash() {
        if stash.capacity > 256 * 1024 { stash = ByteBuffer() } else { stash.clear() }
    }

    @inline(never)
    private mutating func grow() {
        let kept = (head..<tail).compactMap { sequence in self[aggregateOf: sequence].map { (sequence, $0) } }
        var larger = ContiguousArray(repeating: Self.vacant, count: slots.count * 2)
        for sequence in head..<tail {
            larger[Int(sequence) & (larger.count - 1)] = slots[Int(sequence) & (slots.count - 1)]
        }
        (slots, aggregates) = (larger, [])
        for (sequence, aggregate) in kept { self[aggregateOf: sequence] = aggregate }
    }
}

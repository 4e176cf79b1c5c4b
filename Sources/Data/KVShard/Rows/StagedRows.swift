package import KVBase
import KVRequests

// The rows and replies of the entry that a `ShardStateMachine` is preparing.

/// An entry's log position and time.
package struct EntryStamp {
    package var index: LogIndex
    package var term: Term
    package var time: UInt64

    package init(index: LogIndex, term: Term, time: UInt64) { (self.index, self.term, self.time) = (index, term, time) }
}

/// Rows that were read from disk for a blocked entry; nil marks an absent row.
package struct FetchedRows: Sendable {
    var rows: [[UInt8]: [UInt8]?] = [:]
    /// Set if a worker prepared all of the entry's commands for this shard.
    var prepared: Result<PreparedEntry, ApplyError>?
    var largeCommit: LargeCommit?

    /// Whether a worker should free these results, after the entry is applied.
    var isLarge: Bool {
        guard case .success(let entry) = prepared else { return largeCommit != nil }
        return entry.arena.count + entry.changes.batch.workBytes > 4 << 20
    }

    init() {}

    var isEmpty: Bool { rows.isEmpty }
}

/// A reply that is held back until `commit` is called; its value is stored in the arena.
struct StagedReply {
    var ordinal: UInt32 = 0
    var outcome: Reply.Outcome
    var version: UInt64 = 0
    var expiresAt: UInt64 = 0
    var integer: Int64 = 0
    var value: Range<Int>?
    var type = ValueType.string
    /// The index of the error in `faults`; -1 for none.
    var fault = -1
    /// Whether the row was written or removed.
    var changed = false
    /// Whether the command met a damaged collection, and changed nothing.
    var isVoidedByDamage = false

    init(outcome: Reply.Outcome) { self.outcome = outcome }
}

/// The row that a change writes, as a header and two parts of the value.
///
/// All are empty for a removal.
///
/// SAFETY: holds views into the payload, the arena and the scratch buffer.
struct NewRow {
    var header = UnsafeRawBufferPointer.empty
    var first = UnsafeRawBufferPointer.empty
    var second = UnsafeRawBufferPointer.empty
    /// The row's expiry time: 0 if the row never expires, or nil if the row is being removed.
    var expiresAt: UInt64?

    var count: Int { header.count + first.count + second.count }

    /// Room for the longest header, plus a number as text.
    static let scratchBytes = TabletRows.headerBytesMax + 48

    init(_ change: Decision.Change, version: UInt64, kind: ValueKind, _ scratch: UnsafeMutableRawBufferPointer) {
        switch change {
        case .none, .remove: break
        case .splice: preconditionFailure("a splice is put together before it is written")
        case .setDecimal(let number, let expiresAt): set(number.text, version, expiresAt, scratch)
        case .setNumber(let number, let expiresAt): set(String(number), version, expiresAt, scratch)
        case .set(let first, let second, let expiresAt):
            self.expiresAt = expiresAt
            self.first = first
            self.second = second
            let count = TabletRows.writeHeader(version: version, expiresAt: expiresAt, kind: kind, to: scratch)
            header = UnsafeRawBufferPointer(rebasing: scratch[..<count])
        }
    }

    /// Stores a number as a string, in the header's buffer.
    @inline(__always)
    private mutating func set(
        _ digits: String,
        _ version: UInt64,
        _ expiresAt: UInt64,
        _ scratch: UnsafeMutableRawBufferPointer
    ) {
        self.expiresAt = expiresAt
        var count = TabletRows.writeHeader(version: version, expiresAt: expiresAt, to: scratch)
        for digit in digits.utf8 {
            scratch[count] = digit
            count += 1
        }
        header = UnsafeRawBufferPointer(rebasing: scratch[..<count])
    }
}

/// A row that the current entry uses; its bytes are in the arena.
struct KnownRow {
    var version: UInt64
    var expiresAt: UInt64
    var bytes: Range<Int>
    var kind = ValueKind.string
    var state = State.present
    /// The number of arena bytes reserved for this row while its write is deferred to the end of the entry.
    ///
    /// It is nil if the row has no deferred write.
    var deferredCapacity: Int?
    /// Whether the value must be loaded in addition to the version and expiry; applies only to a row that is not read
    /// yet.
    var needsValue = true

    enum State {
        case unread
        /// The row must be read from disk.
        case missing
        case absent
        case present
    }

    init(version: UInt64, expiresAt: UInt64, bytes: Range<Int>, kind: ValueKind = .string) {
        self.kind = kind
        self.version = version
        self.expiresAt = expiresAt
        self.bytes = bytes
    }

    fileprivate init(_ state: State) {
        self.init(version: 0, expiresAt: 0, bytes: 0..<0)
        self.state = state
    }

    /// Whether the row exists and is not expired at `time`.
    @inline(__always)
    func isLive(at time: UInt64) -> Bool {
        state == .present && !(expiresAt != 0 && expiresAt <= time) && !kind.hasEnded(at: time)
    }

    static let unread = KnownRow(.unread)
    static var unreadHead: KnownRow {
        var row = KnownRow(.unread)
        row.needsValue = false
        return row
    }
    static let missing = KnownRow(.missing)
    static let absent = KnownRow(.absent)
}

extension StoredValue {
    init(_ row: KnownRow, in arena: UnsafeRawBufferPointer) {
        self.init(
            version: row.version,
            expiresAt: row.expiresAt,
            bytes: UnsafeRawBufferPointer(rebasing: arena[row.bytes]),
            kind: row.kind
        )
    }
}

extension Decision.Change {
    var isNone: Bool {
        if case .none = self { return true }
        return false
    }
}

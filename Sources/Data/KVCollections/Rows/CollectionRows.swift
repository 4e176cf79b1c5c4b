import KVBase
package import KVRequests

/// The rows of one shard, or of a group, as commands read them.
///
/// Commands only look up single rows, so they never step over deleted ones. Any error ends the command and changes
/// nothing.
package protocol CollectionRows {
    /// The row of a key; nil if the key is absent or has expired.
    func row(of key: Bytes) throws -> KeyRow?
    /// A row of a spread collection; nil if there is none.
    func page(_ key: PageKey) throws -> [UInt8]?
    /// Hints that a page is about to change.
    ///
    /// A cache may drop its reference, so that the page can be edited in place.
    func willChange(_ key: PageKey)
}

extension CollectionRows {
    package func willChange(_ key: PageKey) {}
}

/// A key's own row.
package struct KeyRow: Sendable, Equatable {
    package var kind: ValueKind
    /// In milliseconds since 1970; 0 for never.
    package var expiresAt: UInt64
    package var bytes: [UInt8]
    /// Valid in rows that were read.
    ///
    /// A changed row gets its version when it is stored.
    package var version: UInt64

    package init(kind: ValueKind, expiresAt: UInt64, bytes: [UInt8], version: UInt64 = 0) {
        self.kind = kind
        self.expiresAt = expiresAt
        self.bytes = bytes
        self.version = version
    }

    package func isExpired(at time: UInt64) -> Bool { (expiresAt != 0 && expiresAt <= time) || kind.hasEnded(at: time) }

    /// The id under which the collection's pages are stored; nil if it has none.
    package var collectionID: UInt64? {
        kind.isSpread ? try? bytes[...].read { try $0.readLittleEndian(UInt64.self) } : nil
    }
}

/// Why a command stops without a result; it can run again under other conditions.
package enum Interruption: Error {
    /// The command must read the disk, or needs more work than an event loop may spend.
    case needsWorker
    /// Something has expired by the leader's clock, but that time is not logged yet.
    case needsTime
    /// The command would gather more than `CommandContext.heldBytesMax`.
    case needsMemory
}

/// All inputs of a command other than its request and the rows.
package struct CommandContext: Sendable {
    /// The logged time, which decides what has expired.
    package var time: UInt64
    /// The leader's clock.
    ///
    /// A read is interrupted if it finds an expiry between `time` and `wallTime`.
    package var wallTime: UInt64
    /// The shard's last revision; new collections take their ids from the numbers after it.
    package var revision: UInt64 = 0
    /// A number that is the same on all replicas and unknown to clients; it seeds hashing and random removals.
    package var secret: UInt64 = 0
    /// After reading this many bytes the command is interrupted, so that a worker can run it.
    package var interruptionBytes = Int.max
    /// A command that holds more bytes in memory is interrupted.
    ///
    /// Never set this for a command that replicas apply.
    package var heldBytesMax = Int.max
    /// A listing pauses once its reply has this many bytes; the outcome then holds the rest.
    package var partBytes = Int.max
    package var allowance = Allowance()
    package var pageLimits = PageLimits()
    /// Whether the outcome includes keyspace events.
    package var recordsEvents = false

    package init(time: UInt64) {
        self.time = time
        wallTime = time
    }
}

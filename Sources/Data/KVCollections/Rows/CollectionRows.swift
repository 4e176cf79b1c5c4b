import KVBase
package import KVRequests

/// Gives commands read access to the rows of a shard or a group.
///
/// Commands use only point lookups, so they never iterate over tombstones. Any error aborts the command without
/// changing anything.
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

/// The row that is stored under a client's key, as opposed to the rows that hold a collection's pages.
package struct KeyRow: Sendable, Equatable {
    package var kind: ValueKind
    /// The key's expiry time, in milliseconds since 1970; 0 if the key never expires.
    package var expiresAt: UInt64
    package var bytes: [UInt8]
    /// The key's version when the row was read.
    ///
    /// A modified row gets its new version only when it is stored.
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
    /// The command must run on a worker, because it has to read from disk or would block an event loop for too long.
    case needsWorker
    /// A key or field has expired by the leader's clock, but the logged time has not caught up yet.
    case needsTime
    /// The command needs more memory than `CommandContext.heldBytesMax` allows.
    case needsMemory
}

/// All inputs of a command other than its request and the rows.
package struct CommandContext: Sendable {
    /// The logged time, which decides what has expired.
    package var time: UInt64
    /// The current time by the leader's clock.
    ///
    /// A read is interrupted if it finds a key or field that has expired by this time, but not yet by the logged time.
    package var wallTime: UInt64
    /// The shard's current revision.
    ///
    /// The following revision numbers serve as ids for new collections.
    package var revision: UInt64 = 0
    /// The value that is subtracted from revisions and collection ids before they seed random choices.
    ///
    /// Other writes advance the shard's revision between the passes of a coordinator's round. Counting from this origin
    /// keeps the round's random choices the same in every pass.
    package var revisionOrigin: UInt64 = 0
    /// A number that is the same on all replicas and unknown to clients; it seeds hashing and random removals.
    package var secret: UInt64 = 0
    /// After reading this many bytes the command is interrupted, so that a worker can run it.
    package var interruptionBytes = Int.max
    /// The command is interrupted if it holds more than this many bytes in memory.
    ///
    /// Never set this for a command that replicas apply.
    package var heldBytesMax = Int.max
    /// A long reply is split after this many bytes; `CommandOutcome.rest` says where to continue.
    package var partBytes = Int.max
    package var allowance = Allowance()
    package var pageLimits = PageLimits()
    /// The rules of the request; nil if it has none.
    package var strings: StringRules?
    /// Whether the outcome includes keyspace events.
    package var recordsEvents = false
    /// Whether a command is refused as soon as it meets a damaged hash table.
    ///
    /// Never set this for a command that replicas apply, because earlier releases run such a command to its end.
    package var stopsAtDamage = false
    /// Whether the command is only tried, and is not logged if it meets a limit.
    package var isTrial = false
    /// Whether the log records the changed rows instead of the command.
    package var logsRows = false

    package init(time: UInt64) {
        self.time = time
        wallTime = time
    }
}

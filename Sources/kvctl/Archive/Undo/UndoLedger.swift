/// The progress of an undo, which is saved after each batch of keys (docs/formats/backup.md).
///
/// The batch that follows the saved position may have been written in part. Its keys are *in doubt* for the next run,
/// which compares those that exist with the backup, to tell its own writes from a client's.
struct UndoLedger: Codable, Equatable, Sendable {
    struct Counts: Codable, Equatable, Sendable {
        var restored = 0
        /// The keys that are kept, or that a preview would replace.
        var existing = 0
        /// The keys that have expired since the undo's time.
        var expired = 0
        var refused = 0

        var total: Int { restored + existing + expired + refused }
    }

    /// Where to continue in a shard.
    struct Start: Equatable {
        /// The last finished key; nil to start with the shard's first key.
        var after: [UInt8]?
        /// How many of the following keys are in doubt.
        var doubtfulCount = 0
    }

    /// The decision about a ledger that the work folder already has.
    enum Succession: Equatable {
        case resume
        case replace
        /// The ledger belongs to another undo, which has written keys and is unfinished.
        case refuse
    }

    private struct Position: Codable, Equatable {
        var last: [UInt8]?
    }

    /// Lowering this number would let a newer kvctl mistake keys that an older one wrote.
    static let batchKeysMax = 4_096

    let request: [String]
    /// The target's id; nil if the user may not read it.
    let cluster: String?
    /// Distinguishes this undo's list and temporary keys from those of other undos.
    let id: String
    /// The time that the first run chose; nil for a backup without a log.
    let timeMs: UInt64?
    /// Counts from 1.
    private(set) var run = 1
    private(set) var finishedShards: Set<UInt32> = []
    private var positions: [UInt32: Position] = [:]
    private(set) var counts = Counts()
    /// The size of the list of keys, which may have further lines from an unfinished batch.
    private(set) var listBytes: UInt64 = 0

    init(request: [String], cluster: String?, id: String, timeMs: UInt64?) {
        (self.request, self.cluster, self.id, self.timeMs) = (request, cluster, id, timeMs)
    }

    /// Whether a key may have been written.
    var hasBegun: Bool { !positions.isEmpty || counts.restored > 0 }

    func succession(by other: [String], into target: String?) -> Succession {
        if other == request, cluster == nil || target == nil || cluster == target { return .resume }
        return hasBegun ? .refuse : .replace
    }

    mutating func resume() { run += 1 }

    func start(of shard: UInt32) -> Start {
        positions[shard].map { Start(after: $0.last, doubtfulCount: Self.batchKeysMax) } ?? Start()
    }

    /// Notes that a shard's keys are about to be written; returns true if the ledger must be saved first.
    mutating func begin(_ shard: UInt32) -> Bool {
        guard positions[shard] == nil else { return false }
        positions[shard] = Position()
        return true
    }

    mutating func finishBatch(in shard: UInt32, through key: [UInt8], _ batch: Counts, listBytes: UInt64) {
        (positions[shard], self.listBytes) = (Position(last: key), listBytes)
        counts.restored += batch.restored
        counts.existing += batch.existing
        counts.expired += batch.expired
        counts.refused += batch.refused
    }

    mutating func finish(_ shard: UInt32) {
        positions[shard] = nil
        finishedShards.insert(shard)
    }
}

import KVBase

/// Copies the keys of one master, and then reports which keys change there.
protocol SourceFeed: AnyObject {
    /// Whether some of the master's keys are not copied yet, or changes were missed.
    var isCopying: Bool { get }
    /// Whether the feed holds a snapshot; only one is fetched at a time, to limit the need for temporary files.
    var holdsSnapshot: Bool { get }
    /// The connection on which changes arrive.
    var socket: RedisSocket? { get }
    /// Whether all changes before the last `setMark` are in the cluster.
    var hasReachedMark: Bool { get }
    /// How many bytes of changes before the last `setMark` are not yet in the cluster, if that is known.
    var lagBytes: UInt64? { get }

    /// Does a bounded amount of work, and returns whether there was any; after an outage, it connects again.
    func advance(mayFetchSnapshot: Bool) throws -> Bool
    /// Tells the feed that all keys that it has reported are in the cluster.
    func confirm()
    /// Records the current end of the master's changes, for `hasReachedMark` and `lagBytes`.
    func setMark() throws
    /// Keeps the master from closing the connection; called about once a second, also during other work.
    func sendHeartbeat()
    /// Called when the writers have stopped, to make up for changes that the feed cannot see.
    func prepareToFinish() throws
}

/// The work that all feeds of an import share.
final class CopyQueue {
    let source: RedisSource
    let job: RedisImport
    /// The names of the keys that must be read again, by database.
    private var names: [UInt64: Set<[UInt8]>] = [:]
    /// Whether the function libraries must be read again.
    var hasStaleLibraries = false

    init(_ source: RedisSource, job: RedisImport) { (self.source, self.job) = (source, job) }

    func add(_ name: [UInt8], in database: UInt64) {
        if job.storedKey(name, in: database) != nil { names[database, default: []].insert(name) }
    }

    func add(stored keys: [[UInt8]]) {
        for key in keys { add(Array(Database.name(of: key)), in: UInt64(Database(of: key).number)) }
    }

    /// Marks every imported key of these slots to be read again.
    func add(slots: some Sequence<Int>) {
        if let ledger = job.ledger { ledger.markStale(slots, before: ledger.beginGeneration()) }
    }

    /// Marks the master's keys to be read again, except those written since its copy began in `generation`.
    func addKeysMissing(from master: SourceLayout.Master, since generation: KeyLedger.Generation?) {
        if let generation { job.ledger?.markStale(source.layout.slots(of: master), before: generation) }
    }

    /// Writes the current values of the keys to the cluster; if this throws, the keys stay in the queue.
    func copy() throws {
        // Writes are not ordered, so earlier writes of the same keys must have finished.
        try job.settle()
        for (database, keys) in names {
            try source.read(Array(keys), in: database) { name, value in
                if let value { return try value.forEachItem(job.load) }
                if let key = job.storedKey(name, in: database) { try job.delete(key) }
            }
        }
        try job.settle()
        names = [:]
        guard hasStaleLibraries else { return }
        let libraries = try SourceLibraries(source)
        for part in libraries.hidden { job.leaveOut(part.name, because: part.reason) }
        try job.copy(libraries: libraries.sources, areAll: libraries.hidden.isEmpty)
        hasStaleLibraries = false
    }
}

/// Stops an import whose master disconnects it during every copy, which would otherwise repeat forever.
struct CopyAttempts {
    static let countMax = 5

    private var count = 0

    mutating func begin(at master: SourceLayout.Master) throws {
        count += 1
        guard count > Self.countMax else { return }
        throw CtlFailure(
            .error,
            "cannot_follow",
            "copied Redis at \(master.endpoint) \(Self.countMax) times without catching up; look for the cause in its "
                + "log, such as client-output-buffer-limit"
        )
    }

    mutating func noteCaughtUp() { count = 0 }
}

extension CtlFailure {
    static func cannotFollow(_ command: String) -> CtlFailure {
        CtlFailure(
            .error,
            "cannot_follow",
            "Redis ran \(command), which changes keys without naming them, so the cluster now differs from it; "
                + "delete the imported keys and import again, or import again with --delete-others"
        )
    }
}

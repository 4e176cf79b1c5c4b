/// The keys of a client's WATCH and the versions that they had.
struct WatchedKeys {
    private(set) var keys: [(key: [UInt8], version: UInt64)] = []
    private var names: Set<[UInt8]>
    private var asked: [[UInt8]] = []
    /// Whether a WATCH exceeded a limit or could not read a key, in which case EXEC must not run the transaction.
    private(set) var isBroken = false
    /// The approximate memory that the keys take.
    private(set) var byteCount = 0

    /// Starts with keys whose versions are already known.
    init(seen keys: [(key: [UInt8], version: UInt64)] = []) {
        self.keys = keys
        names = Set(keys.map(\.key))
    }

    var count: Int { keys.count + asked.count }
    var isEmpty: Bool { keys.isEmpty && !isBroken }

    mutating func ask(_ keys: [[UInt8]]) {
        asked = keys
        byteCount += keys.reduce(0) { $0 + $1.count + 80 }
    }

    /// Records the key versions that WATCH has read.
    ///
    /// A key that is already watched keeps its older version. As in Redis, a permission error does not make the next
    /// EXEC fail, because a connection pool may hand the connection to another caller.
    mutating func take(_ aggregate: Aggregate) {
        if let line = aggregate.errorLine {
            guard !line.hasPrefix("NOPERM") else {
                asked = []
                return
            }
            isBroken = true
        }
        for (key, version) in zip(asked, aggregate.versions) where names.insert(key).inserted {
            keys.append((key, version))
        }
        asked = []
    }

    mutating func noteRefusal() { isBroken = true }

    mutating func removeAll() { self = WatchedKeys() }
}

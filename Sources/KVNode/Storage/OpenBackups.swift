import KVBase

/// The snapshots that a node holds for backups.
struct OpenBackups {
    /// One of them.
    struct Backup {
        /// Each group's folder.
        var folders: [GroupID: String]
        /// When it was made or read last.
        var lastUsed: UInt64
    }

    /// So many at most: each keeps its tables on the disk.
    static let countMax = 4
    /// One that was not read for so long is removed.
    static let idleNanoseconds: UInt64 = 600_000_000_000
    /// The longest piece that is read at once.
    static let pieceBytesMax = 8 << 20

    private(set) var open: [String: Backup] = [:]
    /// Those that are being made.
    var makingCount = 0

    var hasRoom: Bool { open.count + makingCount < Self.countMax }

    mutating func add(_ id: String, _ folders: [GroupID: String], now: UInt64) {
        open[id] = Backup(folders: folders, lastUsed: now)
    }

    /// The folder of a group of a snapshot, which is in use from now on.
    mutating func folder(_ id: String, _ group: GroupID, now: UInt64) -> String? {
        open[id]?.lastUsed = now
        return open[id]?.folders[group]
    }

    mutating func remove(_ id: String) -> [String]? { open.removeValue(forKey: id).map { Array($0.folders.values) } }

    /// Takes out those that nobody has read for long.
    mutating func takeIdle(now: UInt64) -> [String] {
        let idle = open.filter { now > $0.value.lastUsed + Self.idleNanoseconds }
        for id in idle.keys { open[id] = nil }
        return idle.values.flatMap { $0.folders.values }
    }
}

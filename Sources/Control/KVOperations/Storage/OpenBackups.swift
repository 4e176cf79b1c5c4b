import KVBase

/// The snapshots that a node holds for backups.
struct OpenBackups {
    struct Backup {
        /// Each group's folder.
        var folders: [GroupID: String]
        /// When the snapshot was created or last read.
        var lastUsed: UInt64
    }

    /// The maximum number of open snapshots; it is limited because each snapshot prevents the deletion of its tables.
    static let countMax = 4
    /// A snapshot that is not read for this long is removed.
    static let idleNanoseconds: UInt64 = 600_000_000_000
    /// The maximum number of bytes that one read returns.
    static let pieceBytesMax = 8 << 20

    private(set) var open: [String: Backup] = [:]
    /// How many snapshots are being created.
    var makingCount = 0

    var hasRoom: Bool { open.count + makingCount < Self.countMax }

    mutating func add(_ id: String, _ folders: [GroupID: String], now: UInt64) {
        open[id] = Backup(folders: folders, lastUsed: now)
    }

    /// Returns a group's folder in a snapshot, and marks the snapshot as used.
    mutating func folder(_ id: String, _ group: GroupID, now: UInt64) -> String? {
        open[id]?.lastUsed = now
        return open[id]?.folders[group]
    }

    mutating func remove(_ id: String) -> [String]? { open.removeValue(forKey: id).map { Array($0.folders.values) } }

    /// Removes idle snapshots and returns their folders.
    mutating func takeIdle(now: UInt64) -> [String] {
        let idle = open.filter { now > $0.value.lastUsed + Self.idleNanoseconds }
        for id in idle.keys { open[id] = nil }
        return idle.values.flatMap { $0.folders.values }
    }
}

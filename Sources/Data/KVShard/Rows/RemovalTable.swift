import KVBase
import KVRequests
import Synchronization

/// The removal of one key's row, or of all rows of some databases.
struct Removal: Sendable {
    enum Subject: Sendable {
        case key(hash: UInt64)
        case databases(DatabaseSet)
    }

    let subject: Subject
    /// No removed row had a higher version.
    var version: UInt64

    init(of key: UnsafeRawBufferPointer, version: UInt64) {
        (subject, self.version) = (.key(hash: Self.hash(of: key)), version)
    }

    init(of databases: DatabaseSet, version: UInt64) { (subject, self.version) = (.databases(databases), version) }

    static func hash(of key: UnsafeRawBufferPointer) -> UInt64 {
        var hash = ContentHash()
        hash.add(key)
        return hash.value
    }
}

extension [Removal] {
    /// The highest version among the removals that concern a key; 0 if there is none.
    func newestVersion(of key: UnsafeRawBufferPointer) -> UInt64 {
        let (hash, database) = (Removal.hash(of: key), Database(of: key))
        return reduce(0) { newest, removal in
            switch removal.subject {
            case .key(let removed) where removed == hash: Swift.max(newest, removal.version)
            case .databases(let cleared) where cleared.contains(database): Swift.max(newest, removal.version)
            default: newest
            }
        }
    }
}

/// A replica's bounded memory of the keys that one shard has removed, by their hashes.
///
/// Forgetting a removal only raises the answer for other keys, so the table never hides a change. Replicas remember
/// different things, for example after a restart. **Applying an entry must therefore never read the table.**
final class RemovalTable: Sendable {
    private struct Cell {
        var hash: UInt64 = 0
        var version: UInt64 = 0
    }

    private struct State {
        /// Buckets of `bucketSize` cells; their number is 0 or a power of two.
        ///
        /// A bucket replaces its lowest version, which is thus at least that of every removal that it has forgotten.
        var cells: [Cell] = []
        /// How often a key was added that had no cell.
        var usedCount = 0
        /// A bound for all keys: the revision at which the table began, or last skipped an entry.
        var floor: UInt64
        /// A bound for the keys of each database; empty until one is flushed.
        var flushed: [UInt64] = []

        func bucket(of hash: UInt64) -> Range<Int> {
            let start = (Int(truncatingIfNeeded: hash) & (cells.count / bucketSize - 1)) * bucketSize
            return start..<start + bucketSize
        }

        /// The cell of a hash, or else the one with the lowest version in its bucket.
        func position(for hash: UInt64) -> Int {
            let bucket = bucket(of: hash)
            var lowest = bucket.lowerBound
            for position in bucket {
                if cells[position].hash == hash { return position }
                if cells[position].version < cells[lowest].version { lowest = position }
            }
            return lowest
        }

        mutating func add(_ hash: UInt64, version: UInt64, cellsMax: Int) {
            if cells.isEmpty { cells = Array(repeating: Cell(), count: cellsMin) }
            if usedCount >= cells.count / 4, cells.count < cellsMax { grow() }
            let position = position(for: hash)
            if cells[position].hash != hash { usedCount += 1 }
            if cells[position].version < version { cells[position] = Cell(hash: hash, version: version) }
        }

        /// Divides each bucket into two, which both keep its lowest version.
        private mutating func grow() {
            cells += cells
            for start in stride(from: 0, to: cells.count, by: bucketSize) {
                let positions = start..<start + bucketSize
                let lowest = cells[positions].reduce(UInt64.max) { min($0, $1.version) }
                for position in positions where bucket(of: cells[position].hash) != positions {
                    cells[position] = Cell(version: lowest)
                }
            }
        }

        mutating func add(_ databases: DatabaseSet, version: UInt64) {
            if flushed.isEmpty { flushed = Array(repeating: 0, count: Database.count) }
            for database in Database.selectable where databases.contains(database) {
                flushed[database.number] = max(flushed[database.number], version)
            }
        }
    }

    private static var bucketSize: Int { 16 }
    private static var cellsMin: Int { 256 }
    /// The cells take 256 KiB.
    ///
    /// After 8,000 removals of other keys, under 1 % of the buckets have forgotten one of them.
    static var cellsMax: Int { 16_384 }

    private let state: Mutex<State>

    /// Creates the table of a shard whose removals up to `revision` are unknown.
    init(after revision: UInt64) { state = Mutex(State(floor: revision)) }

    /// Adds the removals of an entry that has brought the shard to `revision`.
    ///
    /// `slotCount` is the size of a shard that has been split. Small shards get small tables, which bounds their sum.
    @inline(never)
    func add(_ removals: [Removal], through revision: UInt64, slotCount: Int? = nil) {
        let cellsMax = slotCount.map { min(max(64 * $0, Self.cellsMax / 8), Self.cellsMax) } ?? Self.cellsMax
        state.withLock { state in
            // These removals would push out all others, and hold up the home scheduler.
            guard removals.count <= Self.cellsMax else {
                state.floor = revision
                return
            }
            for removal in removals {
                switch removal.subject {
                case .key(let hash): state.add(hash, version: removal.version, cellsMax: cellsMax)
                case .databases(let databases): state.add(databases, version: removal.version)
                }
            }
        }
    }

    /// A number that is at least the version of every row of this key that the shard has removed.
    func newestVersion(of key: UnsafeRawBufferPointer) -> UInt64 {
        let (hash, database) = (Removal.hash(of: key), Database(of: key).number)
        return state.withLock { state in
            let remembered = state.cells.isEmpty ? 0 : state.cells[state.position(for: hash)].version
            return max(state.floor, remembered, database < state.flushed.count ? state.flushed[database] : 0)
        }
    }

    var cellCount: Int { state.withLock { $0.cells.count } }
}

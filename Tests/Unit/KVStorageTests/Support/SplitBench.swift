import KVBase
import KVEnvironment
import KVSimulation
import KVTabletHarness
import Testing

@testable import KVStorage

/// The tablets into which one tablet of 64 slots is split, on one simulated node, with a model of each.
///
/// A key is `kind · two bytes · number`. Kind 1 has its slot last, kinds 2 and 3 have it first, and kinds 0 and 4 have
/// none. All keys of kind 5 have slot 0.
final class SplitBench {
    typealias Rows = [[UInt8]: [UInt8]]

    final class Half {
        var tablet: Tablet
        /// The expected rows after each applied index.
        var history: [LogIndex: Rows]

        init(_ tablet: Tablet, _ rows: Rows) { (self.tablet, history) = (tablet, [tablet.mark.appliedIndex: rows]) }

        var rows: Rows { history[tablet.mark.appliedIndex] ?? [:] }
        var slots: Range<Int> { tablet.mark.slots ?? 0..<64 }

        func write(_ batch: WriteBatch, giving rows: Rows, mark: TabletMark? = nil) throws {
            var mark = mark ?? tablet.mark
            mark.appliedIndex += 1
            try tablet.write(batch, mark: mark)
            history[mark.appliedIndex] = rows
        }
    }

    let disk: SimulatedFileSystem
    let random: SeededRandomness
    let world: SimulatedWorld
    private(set) var halves: [Half] = []
    private var domain = SimulatedDomain("node")
    private var shared: SharedResources
    private let adjust: (inout TabletOptions) -> Void

    init(seed: UInt64 = 1, capacityBytes: Int? = nil, adjust: @escaping (inout TabletOptions) -> Void = { _ in }) throws
    {
        (disk, world) = (SimulatedFileSystem(seed: seed), SimulatedWorld(seed: seed))
        (random, self.adjust) = (SeededRandomness(seed: seed), adjust)
        disk.faults.capacityBytes = capacityBytes
        let reserve = capacityBytes == nil ? nil : try DiskReserve(disk, directory: "reserve")
        shared = SharedResources(blockCacheBytes: 64 << 10, reserve: reserve)
        halves = [Half(try Tablet.create(options(0)), [:])]
    }

    private func options(_ number: Int) -> TabletOptions {
        TabletHarness.options(disk, world, domain, random, TabletHarness.Durable()) {
            ($0.directory, $0.shared) = ("t\(number)", shared)
            $0.slots = RowSlots(orderedPrefixes: 2..<4, lastPrefix: 5) { key, _ in
                key.load(as: UInt8.self) == 1 ? Int(key.load(fromByteOffset: 3, as: UInt8.self)) : -1
            }
            adjust(&$0)
        }
    }

    static func belongs(_ key: [UInt8], to slots: Range<Int>) -> Bool {
        key[0] == 0 || key[0] == 4 || slots.contains(Int(key[key[0] == 1 ? 3 : 2]))
    }

    func key(in slots: Range<Int>) -> [UInt8] {
        let (kind, number) = (UInt8(random.below(5)), UInt8(random.below(3)))
        let slot = UInt8(slots.lowerBound + random.below(slots.count))
        return kind == 1 ? [1, 0, number, slot] : [kind, 0, slot, number]
    }

    func writeRandomly(to half: Half) throws {
        var (batch, rows) = (WriteBatch(), half.rows)
        for _ in 0...random.below(12) {
            let key = key(in: half.slots)
            switch random.below(150) {
            case 0:
                batch.deleteRange(key, [key[0] + 1])
                rows = rows.filter { $0.key[0] != key[0] || $0.key.lexicographicallyPrecedes(key) }
            case 1..<30:
                batch.delete(key)
                rows[key] = nil
            default:
                let value = noise(random.below(40))
                batch.put(key, value)
                rows[key] = value
            }
        }
        try half.write(batch, giving: rows)
    }

    /// Writes 200 incompressible bytes to `count` keys of each slot, and compacts them.
    func fill(count: UInt8 = 4, kind: UInt8 = 1) throws {
        for number in 0..<count {
            var (batch, rows) = (WriteBatch(), halves[0].rows)
            for slot in 0..<UInt8(64) {
                let ordered = kind == 5 ? [kind, 0, 0, slot, number] : [kind, 0, slot, number]
                let (key, value) = (kind == 1 ? [1, 0, number, slot] : ordered, noise(200))
                batch.put(key, value)
                rows[key] = value
            }
            try halves[0].write(batch, giving: rows)
        }
        halves[0].tablet.flush()
        halves[0].tablet.compactAll { _ in }
        pass(1)
    }

    private func noise(_ count: Int) -> [UInt8] { (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) } }

    /// Splits as a replica does, while other background work goes on; does nothing if the checkpoint fails.
    func split(_ half: Half, at cut: Int) throws {
        let (lower, upper) = (half.slots.lowerBound..<cut, cut..<half.slots.upperBound)
        var mark = half.tablet.mark
        (mark.slots, mark.initialSlotCount) = (upper, 64)
        let made = TabletHarness.Durable()
        half.tablet.checkpoint(into: "t\(halves.count)", as: mark) { if case .success = $0 { made.index = 1 } }
        guard world.run(until: { made.index == 1 }) else { return }
        halves.append(
            Half(try Tablet.open(options(halves.count)), half.rows.filter { Self.belongs($0.key, to: upper) })
        )
        mark.slots = lower
        try half.write(WriteBatch(), giving: half.rows.filter { Self.belongs($0.key, to: lower) }, mark: mark)
    }

    func maintain() {
        for half in halves {
            half.tablet.flushIfDue()
            half.tablet.maintain()
        }
    }

    func pass(_ seconds: Int) {
        for _ in 0..<seconds {
            maintain()
            world.run(for: .seconds(1))
        }
    }

    func crash() throws {
        domain.kill()
        disk.crash(.random)
        disk.faults = DiskFaults()
        (domain, shared) = (SimulatedDomain("node"), SharedResources(blockCacheBytes: 64 << 10))
        for (number, half) in halves.enumerated() { half.tablet = try Tablet.open(options(number)) }
    }

    /// Counts the entries of other slots in the tables' files, including deletions and old versions.
    func storedForeignEntries(of half: Half) throws -> Int {
        var count = 0
        for (_, file) in half.tablet.currentView.version.allTables {
            let reader = try file.openReader()
            for block in 0..<reader.blockCount {
                try reader.forEachEntry(inBlock: block, fillCache: false) { key, _, _ in
                    if !Self.belongs(key.array, to: half.slots) { count += 1 }
                }
            }
        }
        return count
    }
}

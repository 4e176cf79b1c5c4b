import KVBase
import KVEtcd
import KVEtcdSnapshot
import KVFakeService

/// Fuzzes the commands, results, rows and snapshot files of etcd keyspaces.
enum KeyspaceTargets {
    static let all = [
        FuzzTarget(name: "etcd-commands", seeds: commandSeeds, run: runCommands),
        FuzzTarget(name: "etcd-results", seeds: resultSeeds, run: readResult),
        FuzzTarget(name: "etcd-rows", seeds: rowSeeds, run: readRow),
        FuzzTarget(name: "etcd-snapshot", seeds: snapshotSeeds) { consume(try? readSnapshot(Array($0))) },
        FuzzTarget(name: "etcd-snapshot-pieces", seeds: { snapshotPieces().map(\.encoded) }, run: readPiece),
    ]

    private static let writes: [EtcdCommand] = [
        .grant(lease: 7, seconds: 5), .step(.all([.set("a", lease: 7), .set("b")])), .step(.set("b")),
        .compact(revision: 2, isPhysical: false),
    ]
    private static let reads: [EtcdCommand] = [
        .step(.list(at: 2, limit: 1)), .events(from: 2, .everything), .timeToLive(lease: 7, withKeys: true), .state,
    ]

    private static var dividedSteps: [EtcdStep] {
        var sorted = EtcdRange(.everything)
        sorted.order = .descending
        return [.range(sorted), .all([.list(), .all([.range(sorted)])])]
    }

    private static func usedKeyspace() -> MemoryEtcdRows {
        let store = MemoryEtcdRows()
        for command in writes { consume(try? store.run(command)) }
        return store
    }

    private static func encoded(_ command: EtcdCommand) -> [UInt8] {
        var bytes: [UInt8] = []
        command.encode(into: &bytes)
        return bytes
    }

    /// An error while applying would stop all replicas, so no series of commands may cause one.
    private static func runCommands(_ bytes: UnsafeRawBufferPointer) {
        var input = FuzzInput(bytes)
        let store = MemoryEtcdRows()
        do {
            while !input.isAtEnd {
                guard let command = try? input.piece().withUnsafeBytes(EtcdCommand.init(decoding:)) else { continue }
                let again = try encoded(command).withUnsafeBytes(EtcdCommand.init(decoding:))
                require(again == command, "encoding changes a command")
                if case .step(let step) = command { consume(try? step.check(EtcdLimits())) }
                // Replicas do not validate the leader's list of garbage, so use a real list instead of the fuzzed one.
                if case .collect = command { try store.collect(count: 2) } else { try store.run(command) }
            }
            try store.collect()
            consume(try store.decodedRows())
        } catch { require(false, "a command fails with \(error)") }
    }

    private static func readResult(_ bytes: UnsafeRawBufferPointer) {
        guard let result = try? EtcdResult(decoding: bytes) else { return }
        consume((try? result.state(), try? result.lease()))
        var (counts, hub) = (PageCounts(), WatchHub(EtcdLimits()))
        var assembly = RangeAssembly(EtcdRange(.everything), counts)
        for _ in 0..<2 { try? assembly.add(result, &counts, roomBytes: 16) }
        for step in dividedSteps {
            guard var divided = DividedRead(step) else { return require(false, "a step cannot be divided") }
            for _ in 0..<4 where divided.nextStep != nil {
                guard (try? divided.add(result, &counts, roomBytes: 16)) != nil else { break }
                consume(divided.takePiece())
            }
        }
        guard let page = try? result.events() else { return }
        hub.open(1)
        hub.handle(.create(EtcdWatch(.everything)), on: 1, EtcdState())
        hub.feed(page, compacted: result.compacted)
        consume(hub.takeMessages())
    }

    /// Puts one damaged row among sound ones.
    private static func readRow(_ bytes: UnsafeRawBufferPointer) {
        var input = FuzzInput(bytes)
        let (store, key) = (usedKeyspace(), input.piece())
        store.rows[key] = input.remainder()
        consume(try? store.decodedRows())
        for command in reads + [.step(.set("b", lease: 7)), .revoke(lease: 7)] { consume(try? store.run(command)) }
        try? store.collect()
    }

    private static func commandSeeds() -> [[UInt8]] {
        let key = EtcdImportStep.Key(EtcdPut([97], [1], lease: 7), createRevision: 2, modRevision: 3, version: 2)
        let steps: [EtcdImportStep] = [
            .begin, .add(leases: [.init(id: 7, seconds: 5)], keys: [key]), .finish(sourceRevision: 9, keyCount: 1),
        ]
        let test = EtcdTransaction(if: [EtcdComparison(.everything, .version, .less, 9)], then: [.remove("b", to: "c")])
        let ending: [EtcdCommand] = [
            .step(.transaction(test)), .step(.set("c", lease: 7)), .deleteMany(.everything, bytesMax: 4_096),
            .expire(lease: 7, renewal: 1), .revoke(lease: 7),
        ]
        return [writes + reads, steps.map { EtcdCommand.importing(id: 1, $0) }].map { commands in
            (commands + ending).reduce(into: []) { $0.append(piece: encoded($1)) }
        }
    }

    private static func resultSeeds() -> [[UInt8]] {
        (reads + dividedSteps.map(EtcdCommand.step)).compactMap { try? usedKeyspace().run($0).encoded() }
    }

    private static func rowSeeds() -> [[UInt8]] {
        usedKeyspace().rows.ordered { $0.key.lexicographicallyPrecedes($1.key) }.map { key, value in
            var seed: [UInt8] = []
            seed.append(piece: key)
            return seed + value
        }
    }

    private static func readSnapshot(_ bytes: [UInt8]) throws {
        let reader = try EtcdSnapshotReader(SnapshotFile(bytes), acceptsDamagedMetaPage: true, keysMax: 4)
        var (keys, names) = (try reader.keys(), Set<[UInt8]>())
        while let key = try keys.next() {
            require(names.insert(key.put.key).inserted, "a key is present twice")
            require(key.modRevision <= reader.revision, "a key is newer than its file")
        }
        try reader.forEachLease { require($0.id != 0, "a lease has no id") }
    }

    private static func readPiece(_ bytes: UnsafeRawBufferPointer) {
        guard let piece = try? EtcdSnapshotPiece(decoding: bytes) else { return }
        let again = try? piece.encoded.withUnsafeBytes(EtcdSnapshotPiece.init)
        require(again == piece, "a piece changes when it is sent again")
    }

    private static func snapshotPieces() -> [EtcdSnapshotPiece] {
        let store = usedKeyspace()
        for size in [900, 900, 2_000] { consume(try? store.run(.step(.set("a", String(repeating: "x", count: size))))) }
        var writer = try? EtcdSnapshotWriter(store, slot: MemoryEtcdRows.slot, pageBytes: 1_024)
        var pieces: [EtcdSnapshotPiece] = []
        while pieces.last?.isLast != true, let piece = try? writer?.next() { pieces.append(piece) }
        return pieces
    }

    /// A file with its hash, and one without, in which changed bytes reach the pages.
    private static func snapshotSeeds() -> [[UInt8]] {
        let pieces = snapshotPieces()
        return [pieces.flatMap(\.bytes), pieces.dropLast().flatMap(\.bytes)]
    }
}

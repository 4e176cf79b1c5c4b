import KVBase
import KVEnvironment
import KVLog
import KVSimulation

@testable import KVStorage

/// Small, valid blocks, tables, manifests and journals, written by the real engine.
enum StorageSeeds {
    @Sendable static func blocks() -> [[UInt8]] {
        [1, 4, 16].map { interval in
            let builder = BlockBuilder(restartInterval: interval, capacity: 1024)
            var last: [UInt8] = []
            for number in 0..<12 {
                let key = Array("key\(number / 3 * 7)".utf8)
                let shared = zip(last, key).prefix { $0 == $1 }.count
                key.withView { key in
                    [UInt8](repeating: 7, count: number).withView { value in
                        builder.add(key, EntryTag.make(UInt64(100 - number), UInt8(number % 2)), value, shared: shared)
                    }
                }
                last = key
            }
            var seed: [UInt8] = []
            seed.append(piece: Array("key7".utf8))
            // The builder owns the returned bytes.
            return withExtendedLifetime(builder) { seed + builder.finish().array }
        }
    }

    @Sendable static func tables() -> [[UInt8]] {
        let disk = tablet { _ in }
        return disk.allFiles().filter { $0.hasSuffix(".sst") }.compactMap { disk.content(of: $0) }
    }

    @Sendable static func extendedTablets() -> [[UInt8]] {
        let disk = extendedTablet()
        var seed: [UInt8] = []
        for path in disk.allFiles() where SSTableFormat.isTable(path) {
            seed.append(piece: disk.content(of: path) ?? [])
        }
        return [seed]
    }

    /// The disk of an uncompressed tablet with value files and partitions.
    static func extendedTablet() -> SimulatedFileSystem {
        tablet {
            ($0.upperCodec, $0.bottomCodec, $0.blockBytes) = (.none, .none, 64)
            ($0.values, $0.separatedBytesMin) = (RowValues { _, _, _, _ in 2 }, 8)
            ($0.wholeIndexBytesMax, $0.partitionBytes) = (0, 32)
            $0.shared.writesExtendedTables = true
        }
    }

    /// Real uncompressed tables, split into their blocks.
    @Sendable static func tableParts() -> [[UInt8]] {
        let disk = tablet {
            $0.upperCodec = .none
            $0.bottomCodec = .none
        }
        return disk.allFiles().filter { $0.hasSuffix(".sst") }.compactMap { path in
            disk.content(of: path).flatMap { parts($0) }
        }
    }

    /// Converts a table to the input format of `SSTableOfParts`.
    ///
    /// The blocks end up at other offsets, which is harmless for a seed.
    private static func parts(_ file: [UInt8]) -> [UInt8]? {
        var byType: [UInt8: [[UInt8]]] = [:]
        var offset = SSTableFormat.headerSize
        while offset + SSTableFormat.blockHeaderSize <= file.count - SSTableFormat.footerSize {
            let length = Int(file[offset + 4]) | Int(file[offset + 5]) << 8
            let start = offset + SSTableFormat.blockHeaderSize
            guard start + length <= file.count else { return nil }
            byType[file[offset], default: []].append(Array(file[start..<(start + length)]))
            offset = start + length
        }
        typealias Types = SSTableFormat.BlockType
        let first = [Types.filter, Types.index, Types.ranges, Types.meta].map { byType[$0]?.first ?? [] }
        var seed: [UInt8] = []
        for part in first + (byType[Types.data] ?? []).prefix(4) {
            seed += [SSTableFormat.Codec.raw, 0, 0]
            seed.append(piece: part)
        }
        return seed
    }

    @Sendable static func manifests() -> [[UInt8]] {
        let disk = tablet { _ in }
        return disk.allFiles().filter { $0.contains("MANIFEST") || $0.hasSuffix("CURRENT") }
            .compactMap { disk.content(of: $0) }
    }

    @Sendable static func edits() -> [[UInt8]] {
        var seeds: [[UInt8]] = []
        for disk in [tablet { _ in }, extendedTablet()] {
            for path in disk.allFiles() where path.contains("MANIFEST") {
                var seed: [UInt8] = []
                _ = try? LogReader.read(disk, path: path) { record in
                    if record.kind == .versionEdit { seed.append(piece: Array(record.payload)) }
                }
                seeds.append(seed)
            }
        }
        return seeds
    }

    @Sendable static func journals() -> [[UInt8]] {
        var seed: [UInt8] = []
        var sequence: UInt64 = 1
        for number in UInt64(1)...6 {
            var batch = WriteBatch()
            batch.put([1, UInt8(number)], [2, 3])
            if number % 2 == 0 { batch.delete([1, 1]) }
            if number == 5 { batch.deleteRange([1], [1, 4]) }
            var mark: [UInt8] = []
            TabletMark(appliedIndex: number, appliedTerm: 1).encode(into: &mark)
            var record: [UInt8] = []
            record.append(varint: sequence)
            record.append(varint: UInt64(batch.count))
            record.append(lengthPrefixed: mark)
            seed.append(piece: record + batch.bytes)
            sequence += UInt64(batch.count)
        }
        return [seed]
    }

    @Sendable static func expiryIndexes() -> [[UInt8]] {
        [3, 1_100].map { count in
            var builder = ExpiryIndexBuilder()
            for number in 1...count { builder.add(UInt64(number * 200), block: number % 50) }
            return builder.finish().bytes
        }
    }

    /// The disk of a small tablet with a few tables, after a clean close.
    private static func tablet(_ adjust: (inout TabletOptions) -> Void) -> SimulatedFileSystem {
        let disk = SimulatedFileSystem()
        let world = SimulatedWorld(seed: 1)
        var options = TabletOptions(
            fileSystem: disk,
            directory: "t",
            workers: world.makeWorkerPool("workers", in: SimulatedDomain("seed")),
            clock: SimulatedClock(world),
            randomness: SeededRandomness(seed: 1),
            shared: SharedResources(blockCacheBytes: 0)
        )
        options.memtableBytes = 1 << 20
        options.blockBytes = 128
        options.restartInterval = 4
        adjust(&options)
        guard let tablet = try? Tablet.create(options) else { return disk }
        for round in UInt64(1)...3 {
            var batch = WriteBatch()
            for number in 0..<12 {
                batch.put(Array("key\(number * 5)".utf8), [UInt8](repeating: UInt8(round), count: number))
            }
            if round == 2 { batch.deleteRange(Array("key2".utf8), Array("key4".utf8)) }
            if round == 3 { batch.delete(Array("key5".utf8)) }
            try? tablet.write(batch, mark: TabletMark(appliedIndex: round))
            tablet.flush()
            world.runUntilIdle()
        }
        tablet.close()
        world.runUntilIdle()
        return disk
    }
}

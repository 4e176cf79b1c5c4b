import KVBase
import KVNodeCore
import KVShard
import KVStorage

/// A node's report on the change histories that it holds.
///
/// See docs/formats/peer-call.md.
package struct HistoryReport: Sendable, Equatable {
    struct Shard: Sendable, Equatable {
        var shard: ShardID
        /// The generation of the retention setting that the shard has applied.
        var generation: UInt64
        var oldest: UInt64
        var revision: UInt64
        var keptBytes: UInt64
        var oldestTime: UInt64
    }

    /// The generation of the retention setting in this node's copy of group 0.
    var generation: UInt64
    var shards: [Shard]

    init(generation: UInt64, shards: [Shard]) { (self.generation, self.shards) = (generation, shards) }

    init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var report = HistoryReport(generation: try reader.readVarint(), shards: [])
            while !reader.isAtEnd {
                report.shards.append(
                    Shard(
                        shard: ShardID(try reader.readVarint(as: UInt32.self)),
                        generation: try reader.readVarint(),
                        oldest: try reader.readVarint(),
                        revision: try reader.readVarint(),
                        keptBytes: try reader.readVarint(),
                        oldestTime: try reader.readVarint()
                    )
                )
            }
            return report
        }
    }

    package var encoded: [UInt8] {
        var bytes = [UInt8](fields: generation)
        for one in shards {
            bytes.append(fields: one.shard, one.generation, one.oldest, one.revision, one.keptBytes, one.oldestTime)
        }
        return bytes
    }

    /// The report of each shard's most advanced replica; nil for a shard that no node has reported.
    static func furthest(of reports: [HistoryReport], shardCount: Int) -> [Shard?] {
        var best = [Shard?](repeating: nil, count: shardCount)
        for one in reports.flatMap(\.shards) where one.shard.rawValue < shardCount {
            let number = Int(one.shard.rawValue)
            if best[number].map({ $0.progress < one.progress }) ?? true { best[number] = one }
        }
        return best
    }
}

extension HistoryReport.Shard {
    init(_ history: ShardHistory) {
        self.init(
            shard: history.shard,
            generation: history.extent.generation,
            oldest: history.oldest,
            revision: history.revision,
            keptBytes: history.keptBytes,
            oldestTime: history.extent.oldestTime
        )
    }

    fileprivate var progress: (UInt64, UInt64, UInt64) { (generation, revision, oldest) }
}

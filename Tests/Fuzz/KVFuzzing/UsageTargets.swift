import KVBase
import KVOperations
import KVRequests
import KVService
import KVShard

/// Fuzzes the calls between nodes that find hot keys and big keys.
enum UsageTargets {
    static let all = [FuzzTarget(name: "usage", seeds: seeds, run: read)]

    /// Every decoder gets every input.
    private static func read(_ bytes: UnsafeRawBufferPointer) {
        let payload = Array(bytes)
        if var traffic = try? NodeTraffic(decoding: payload) {
            require((try? NodeTraffic(decoding: traffic.encoded)) == traffic, "samples change when they are sent")
            traffic.add(traffic)
            consume(traffic.report(count: 10, shard: { _ in ShardID(0) }, owner: { _ in (GroupID(1), nil) }))
        }
        if let step = try? SpaceStep(decoding: payload) {
            require((try? SpaceStep(decoding: step.encoded)) == step, "a step changes when it is sent")
            for range in step.query.ranges where range.contains(step.cursor.key) {
                consume(step.cursor.key.withUnsafeBytes { step.query.group(of: $0).count })
            }
        }
        if let piece = try? SpacePiece(decoding: payload) {
            require((try? SpacePiece(decoding: piece.encoded)) == piece, "sizes change when they are sent")
            var tally = SpaceTally()
            for _ in 0..<2 { tally.add(piece.tally, keysMax: 2, prefixesMax: 2) }
            require(tally.keys.count <= 2 && tally.prefixes.count <= 2, "a tally outgrows its limits")
        }
    }

    private static func seeds() -> [[UInt8]] {
        let key = Array("user:1".utf8)
        var log = SampleLog(at: 0)
        for _ in 0..<4 {
            key.withUnsafeBytes { log.append(.init(at: 1, from: ClientLabel(.http, address: "host:1")), key: $0) }
        }
        var piece = SpacePiece()
        piece.slots = 512..<1_024
        piece.next = SpaceCursor(key: key, page: [3, 0], pageBytes: 700)
        piece.tally.keys = [SpaceTally.Key(key: key, type: .hash, bytes: 900, elements: 30)]
        piece.tally.prefixes = [Array(key.prefix(5)): SpaceTally.Size(keyCount: 1, bytes: 900)]
        return [
            NodeTraffic(log, seconds: 10, now: 1_000_000_000) { _ in ShardID(2) }.encoded, piece.encoded,
            SpaceStep(ShardID(2), SpaceQuery(), from: SpaceCursor(key: key)).encoded,
        ]
    }
}

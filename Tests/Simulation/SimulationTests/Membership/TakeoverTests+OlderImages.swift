import KVAdminModel
import KVBase
import KVController
import KVEnvironment
import KVSimulation
import Testing

@testable import KVClusterSimulation

// The steps by which a test brings the main site back from older disk images.

extension TakeoverTests {
    func coldImages() throws -> [NodeID: SimulatedFileSystem] {
        cluster.lose(main)
        let images = Dictionary(uniqueKeysWithValues: main.map { ($0, cluster.disk(of: $0).copy()) })
        for id in main { cluster.start(id) }
        try cluster.run(for: .seconds(3))
        return images
    }

    /// Returns a key whose last lost value is 5; the standby is left cut off.
    func loseWrites(of group: GroupID, secondsBehind: Int = 0) throws -> String {
        let (key, images) = (try key(in: group), try coldImages())
        for number in 1...5 { try cluster.put(key, "\(number)", at: main[0]) }
        try cluster.run(for: .seconds(3))
        try returnUnseen(from: images, secondsBehind: secondsBehind)
        return key
    }

    func returnUnseen(from images: [NodeID: SimulatedFileSystem], secondsBehind: Int = 0) throws {
        cluster.lose(main)
        cluster.isolate(standby)
        setMainClocksBack(seconds: secondsBehind)
        try cluster.startAgain(main, from: images)
        try cluster.run(for: .seconds(3))
    }

    func loseWritesAndMoveTheirShard(from source: GroupID, to target: GroupID) throws -> String {
        let key = try loseWrites(of: source)
        while state.shardMap?.shards(of: source).isEmpty == false { try move(firstShardOf: source, to: target) }
        try outrunLog(of: target, on: standby[0])
        return key
    }

    func setMainClocksBack(seconds: Int) {
        for id in main { cluster.cluster.host(id).clock.wallOffsetMilliseconds -= UInt64(seconds) * 1_000 }
    }

    func valueAfterTakeover(of key: String) throws -> String? {
        cluster.lose(main)
        #expect(try cluster.finishRecovery(cluster.previewRecovery(at: standby[0]), at: standby).stage == .serving)
        return try cluster.get(key, at: standby[0])
    }
}

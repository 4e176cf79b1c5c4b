import KVBase
import KVController
import KVEnvironment
import KVNode
import KVReplication
import KVRequests
import KVService
import KVSimulation
import Testing

@testable import KVClusterSimulation

struct SnapshotAnswerTests {
    enum Event: CaseIterable { case pause, transfer, split, shardMove, shardMoveAndBack, replicaMove }

    /// This slot is in the upper half of its shard, so a split takes it away.
    private static let slot = Slot(key: Array("a".utf8))
    private static let (string, list, keys) = ("{a}string", "{a}list", (0..<3).map { "{a}\($0)" })

    private func storeString(_ stage: AnswerStage) throws {
        try stage.ask(at: stage.leader) { batch in
            Self.string.withBytes { key in AnswerStage.value.withUnsafeBytes { batch.setRange(key, at: 0, $0, tag: 0) }
            }
        }
    }

    private func openString(_ stage: AnswerStage, at id: NodeID, isLogged: Bool = false) throws -> OwnedReply {
        let reply = try stage.ask(at: id) { batch in
            Self.string.withBytes { batch.get($0, tag: 0, inParts: true) }
            guard isLogged else { return }
            _ = batch.joinAsTransaction(from: 0, tag: 0)
            Self.string.withBytes { batch.delete($0, tag: 1) }
        }
        try #require(reply.outcome == .opened)
        return reply
    }

    private func next(after part: OwnedReply, _ stage: AnswerStage, at id: NodeID) throws -> OwnedReply {
        defer { withExtendedLifetime(part) {} }
        return try stage.ask(at: id) { $0.readOn(part.integer, Self.slot, tag: 0, consistency: .linearizable) }
    }

    /// Reads all parts, and joins the bytes of their tokens.
    private func finish(_ first: OwnedReply, _ stage: AnswerStage, at id: NodeID) throws -> [UInt8] {
        var (part, tokens) = (first, first.outcome == .opened ? [] : first.value ?? [])
        while part.integer != 0 {
            part = try next(after: part, stage, at: id)
            tokens += part.value ?? []
        }
        return try tokens.withUnsafeBytes { tokens in
            var (reader, all) = (ByteReader(tokens), [UInt8]())
            while !reader.isAtEnd {
                if case .bytes(let bytes) = try reader.readToken() { all += bytes }
            }
            return all
        }
    }

    private func play(_ event: Event, _ stage: AnswerStage) throws {
        let (placed, group) = (stage.placed, AnswerStage.group)
        let shard = try #require(placed.cluster.shardMap).shard(of: Self.slot)
        switch event {
        case .pause: try placed.run(for: .seconds(9))
        case .transfer: try placed.lead(group, at: stage.follower)
        case .split: try placed.splitNow(shard)
        case .shardMove, .shardMoveAndBack:
            try placed.order { $0.changePlacement(.addGroup(like: group), isDryRun: false, completion: $1) }
            for target in event == .shardMove ? [GroupID(2)] : [GroupID(2), group] {
                try placed.run(for: .seconds(1))
                try placed.order { $0.place(.move(shard, to: target), isDryRun: false, completion: $1) }
                try placed.wait("the move settles") { !placed.state.isMovingShards(group) }
            }
        case .replicaMove:
            let move = ParsedPlacementChange.move(group, from: stage.leader, to: stage.outsider)
            try placed.order { $0.changePlacement(move, isDryRun: false, completion: $1) }
            try placed.wait("the group moves") { !placed.state.isChanging(group) }
        }
        try placed.run(for: .seconds(1))
    }

    @Test(arguments: Event.allCases, [false, true])
    func `deleted strings, lists and views still reach their reader`(event: Event, isLocal: Bool) throws {
        let stage = try AnswerStage(reopensTables: !isLocal && [.shardMoveAndBack, .replicaMove].contains(event))
        let (id, value, viewer) = (isLocal ? stage.leader : stage.outsider, AnswerStage.value, AnswerStage.Client())
        let elements = Array(repeating: value, count: 8)
        try storeString(stage)
        try stage.store(Self.keys)
        for element in elements {
            try stage.ask(at: id) { $0.collection(.rpush, [Array(Self.list.utf8), element], tag: 0) }
        }
        var view = RequestBatch()
        for (tag, key) in zip(UInt64(0)..., Self.keys) { KeyCommand.get(key).append(to: &view, tag: tag) }
        view.joinLast(Self.keys.count)
        viewer.countMax = 1
        stage.placed.send(view, at: id, to: viewer)
        var opened = [
            try stage.ask(at: id) { KeyCommand.collection(.lrange, [Self.list, "0", "-1"]).append(to: &$0) },
            try openString(stage, at: id), try openString(stage, at: id, isLogged: true),
        ]
        try stage.placed.wait("the view has begun") { viewer.count == 1 }
        for key in Self.keys + [Self.list] { try stage.ask(at: id) { KeyCommand.delete(key).append(to: &$0) } }
        try #require(try stage.counts(at: stage.leader).open == 4)

        try play(event, stage)

        viewer.countMax = .max
        try stage.placed.wait("the view ends") { viewer.count == 3 }
        let found = try opened.map { try finish($0, stage, at: id) } + Array(viewer.values.values)
        let isWhole = found == [Array(elements.joined())] + Array(repeating: value, count: 5)
        #expect(isWhole, "\(found.map(\.count)) \(viewer.errors)")
        opened = []
        try stage.expectNoneOpen()
        guard event == .replicaMove else { return }
        try stage.placed.wait("the replica is deleted", seconds: 5) {
            !stage.placed.disk(of: stage.leader).exists("data/groups/1")
        }
    }

    @Test(arguments: [false, true])
    func `a full share refuses new reads, and an abandoned answer makes room`(isLocal: Bool) throws {
        let stage = try AnswerStage(shareBytes: 2 << 10)
        let id = isLocal ? stage.leader : stage.follower
        try storeString(stage)
        var opened = [try openString(stage, at: id), try openString(stage, at: id)]
        #expect(#expect(throws: ServiceError.self) { try openString(stage, at: id) }?.code == .overloaded)
        for _ in 0..<5 {
            opened.removeLast()
            try stage.placed.run(for: .milliseconds(50))
            opened.append(try openString(stage, at: id))
        }
        opened.append(try openString(stage, at: id, isLogged: true))
        for reply in opened { #expect(try finish(reply, stage, at: id) == AnswerStage.value) }
    }

    @Test func `a part can be read again`() throws {
        let stage = try AnswerStage()
        try storeString(stage)
        let opened = try openString(stage, at: stage.follower)
        _ = try next(after: opened, stage, at: stage.follower)
        #expect(try finish(opened, stage, at: stage.follower) == AnswerStage.value)
    }

    @Test func `without notices, an answer ends with its last part or with its lease`() throws {
        let stage = try AnswerStage()
        stage.dropNotices()
        try storeString(stage)
        #expect(try finish(openString(stage, at: stage.outsider), stage, at: stage.outsider) == AnswerStage.value)
        try stage.expectNoneOpen()
        _ = try openString(stage, at: stage.outsider)
        try stage.placed.run(for: .seconds(7))
        #expect(try stage.counts(at: stage.leader).open == 1)
        try stage.placed.run(for: .seconds(2))
        try stage.expectNoneOpen()
        #expect(try stage.counts(at: stage.leader).expired == 1)
    }
}

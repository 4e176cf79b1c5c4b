import KVBase
import KVController
import KVNode
import KVReplication
import KVRequests
import KVService
import KVSimulation
import Synchronization
import Testing

@testable import KVClusterSimulation

@Suite struct `the eviction rules of a cluster` {
    private let keys = CacheCluster.names("key", 60)

    @Test func `survive a restart of all nodes`() throws {
        let cache = try CacheCluster()
        try cache.write(keys, in: .first)
        try cache.set(.allKeysLFU)
        try cache.write(CacheCluster.names("early", 30))
        let nodes = cache.placed.running
        for id in nodes { cache.placed.crash(id, .loseAll) }
        for id in nodes { cache.placed.start(id) }
        try cache.placed.run(for: .seconds(3))
        for id in nodes {
            let rule = try cache.status(at: id).rules[CacheCluster.scope]
            #expect(rule == EvictionRule(.allKeysLFU, bytesMax: CacheCluster.limit))
        }
        // These keys exceed the limit only together with the earlier ones.
        try cache.write(CacheCluster.names("late", 30))
        try cache.expectFull()
        #expect(try cache.names(in: .first) == keys)
    }

    @Test(arguments: [false, true]) func `evict nothing at a leader whose copy is outdated`(restarts: Bool) throws {
        // Turn placement off. With it, a leader without contact to group 0 might stop serving, which would hide a bug.
        let cache = try CacheCluster { $0.placement.replicas = .all }
        let (placed, informed) = (cache.placed, try cache.placed.leader(of: .controller))
        let outdated = try #require(placed.running.first { $0 != informed })
        try cache.set(.allKeysLRU)
        // Flushes make the node remember the rule across its restart.
        try cache.write(CacheCluster.names("other", 200), in: .first)
        try cache.makeLeader(restarts ? informed : outdated, of: GroupID(1))
        placed.deafen(outdated, to: .controller, for: .seconds(60))
        if restarts { placed.crash(outdated, .keepAll) }
        try cache.set(.noEviction, limit: 0, at: informed)
        if restarts {
            placed.start(outdated)
            try placed.run(for: .seconds(2))
            try cache.makeLeader(outdated, of: GroupID(1))
        }
        try cache.write(keys, at: informed)
        try placed.run(for: .seconds(3))
        try #require(try placed.leader(of: GroupID(1)) == outdated)
        try #require(try cache.status(at: outdated).rules[CacheCluster.scope]?.policy == .allKeysLRU)
        #expect(try cache.names() == keys)
    }

    @Test func `are not taken to be unchanged by a deposed leader of group 0`() throws {
        let cache = try CacheCluster()
        let (placed, deposed) = (cache.placed, try cache.placed.leader(of: .controller))
        try cache.set(.noEviction, limit: 0)
        placed.pause(deposed)
        placed.deafen(deposed, to: .controller, for: .seconds(60))
        try placed.wait("group 0 has a new leader") { placed.cluster.leader(of: .controller)?.id != deposed }
        try cache.set(.allKeysLRU, at: placed.leader(of: .controller))
        placed.resume(deposed)
        try #require(try placed.node(deposed).hostedReplica(of: .controller)?.isLeader == true)
        #expect(throws: ServiceError.self) { try cache.set(.noEviction, limit: 0, at: deposed) }
    }

    @Test func `keep all changes that arrive together`() throws {
        let cache = try CacheCluster()
        let (answers, nodes) = (Answers(), cache.placed.running)
        let rule = EvictionRule(.noEviction, bytesMax: 0)
        for (id, database) in zip(nodes, Database.selectable) {
            try cache.placed.node(id).eviction?.changeRules {
                $0[EvictionScope(database)] = rule
            } completion: { error in
                answers.errors.withLock { $0.append(error) }
            }
        }
        try cache.placed.wait("all changes are answered") { answers.errors.withLock { $0.count == 3 } }
        #expect(answers.errors.withLock { $0.allSatisfy { $0 == nil } })
        for id in nodes { #expect(try cache.status(at: id).rules.all.map { "\($0.scope)" } == ["db0", "db1", "db2"]) }
    }
}

private final class Answers: Sendable { let errors = Mutex<[ServiceError?]>([]) }

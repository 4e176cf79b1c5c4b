import KVBase
import KVRequests
import KVSimulation
import Testing

@testable import KVClusterSimulation

/// Tests a set with thousands of pages, which is larger than anything in the random workload.
struct LargeCollectionTests {
    @Test func `a long reply stays whole while its set is deleted and collected`() throws {
        let placed = try ScriptedCluster(seed: 1, nodes: 3) {
            $0.shardCount = 2
            $0.tablet.memtableBytes = 256 * 1024
            $0.group.snapshotChunkBytes = 64 * 1024
        }
        let (first, renamed, copy) = ("{large}first", "{large}renamed", "{large}copy")
        let (client, absent, members) = (NodeID(1), NodeID(3), LongMember.many)
        @discardableResult func ask(_ command: KeyCommand) throws -> OwnedReply {
            try placed.submit(RequestBatch([command]), at: client)[0].get()
        }
        placed.crash(absent)
        try placed.run(for: .seconds(2))
        for start in stride(from: 0, to: members.count, by: 3_000) {
            try ask(.collection(.sadd, [first] + members[start..<start + 3_000]))
        }
        try ask(.rename(first, to: renamed))
        try ask(.copy(renamed, to: copy))
        placed.start(absent)
        try placed.waitForRest()
        try placed.checkReplicas()

        var parts = [try ask(.collection(.smembers, [renamed]))]
        try ask(.delete(renamed))
        let orphanedPages = try placed.auditCollections()[.orphanedPage] ?? 0
        // The leader alone has about 3,000 orphaned pages. Above 1,024, the collector uses a range deletion.
        #expect(orphanedPages > 2_000)
        while let cursor = parts.last?.integer, cursor != 0 {
            var batch = RequestBatch()
            batch.readOn(cursor, Slot(key: Array(renamed.utf8)), tag: 0, consistency: .linearizable)
            parts.append(try placed.submit(batch, at: client)[0].get())
        }
        #expect(parts.count == 4)
        let found = try parts.flatMap(Self.members)
        let isWhole = found.sorted() == members.sorted()
        #expect(isWhole, "\(found.count) members came")
        #expect(try CollectionResult(ask(.collection(.scard, [copy]))).integer == 12_000)
    }

    private static func members(in part: OwnedReply) throws -> [String] {
        try (part.value ?? []).withUnsafeBytes { bytes in
            var (reader, members) = (ByteReader(bytes), [String]())
            while !reader.isAtEnd {
                if case .bytes(let member) = try reader.readToken() {
                    members.append(String(decoding: member, as: UTF8.self))
                }
            }
            return members
        }
    }
}

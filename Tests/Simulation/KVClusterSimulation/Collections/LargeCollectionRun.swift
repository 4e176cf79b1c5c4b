import KVBase
import KVRequests
import KVSimulation

/// Tests a set with thousands of pages, which is larger than anything in the random workload.
///
/// The test renames and copies the set, sends it to a replica that was down, and deletes it during a read. Its pages
/// must then be garbage-collected.
package enum LargeCollectionRun {
    package struct Outcome: Sendable {
        /// The number of parts in the reply to SMEMBERS.
        package var parts = 0
        /// The members that SMEMBERS returned.
        package var members: [String] = []
        /// The number of pages awaiting garbage collection after the deletion, summed over all replicas.
        package var orphanedPages = 0
        /// The size of the copy at the end.
        package var copyCount: Int64?
    }

    package static let members = (0..<12_000).map { LongMember.padded("member-\($0)") }
    private static let (first, renamed, copy) = ("{large}first", "{large}renamed", "{large}copy")

    package static func run(seed: UInt64) throws -> Outcome {
        let placed = try ScriptedCluster(seed: seed, nodes: 3) {
            $0.shardCount = 2
            $0.tablet.memtableBytes = 256 * 1024
            $0.group.snapshotChunkBytes = 64 * 1024
        }
        let (client, absent) = (NodeID(1), NodeID(3))
        @discardableResult func ask(_ command: KeyCommand) throws -> OwnedReply {
            var batch = RequestBatch()
            command.append(to: &batch)
            return try placed.submit(batch, at: client)[0].get()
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

        var outcome = Outcome()
        var part = try ask(.collection(.smembers, [renamed]))
        try ask(.delete(renamed))
        outcome.orphanedPages = try placed.auditCollections()[.orphanedPage] ?? 0
        while true {
            outcome.parts += 1
            outcome.members += try members(in: part)
            guard part.integer != 0 else { break }
            var batch = RequestBatch()
            batch.readOn(part.integer, Slot(key: Array(renamed.utf8)), tag: 0, consistency: .linearizable)
            part = try placed.submit(batch, at: client)[0].get()
        }
        outcome.copyCount = try CollectionResult(ask(.collection(.scard, [copy]))).integer
        return outcome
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

import KVBase
import KVEtcd
import KVRequests
import KVShard
import KVStorage
import Testing

@testable import KVBackup
@testable import KVInspection
@testable import KVRestore

/// A keyspace whose rows come from the log after a backup.
struct EtcdBackupTests {
    private static let restored = "/new1/groups/1/0-1-1"

    private let script: LogScript

    init() throws { script = try LogScript() }

    private func put(_ key: String, _ value: String, lease: Int64 = 0) -> EtcdStep {
        .put(EtcdPut(Array(key.utf8), Array(value.utf8), lease: lease))
    }

    @discardableResult
    private func log(_ command: EtcdCommand) -> Entry {
        var builder = EntryBuilder()
        let batch = command.request(in: Slot(rawValue: 0))
        builder.append(batch.items[0], of: batch, shard: ShardID(0), epoch: Epoch(1))
        return script.append(builder.payload, in: 1)
    }

    /// Restores with a plan that was made one second into 2026.
    private func restore(until end: WALReplay.ReplayEnd = .committed) throws {
        var plan = SavedBackup.plan
        plan.versionsFrom = 1_767_225_601_000_000
        try script.save()
        _ = try script.saved.restore(until: end, plan: plan)
    }

    /// sstdump's lines for the keyspace's rows, without their sequence numbers and sizes.
    private func rows(in directory: String = restored) throws -> [String] {
        var (bytes, selection) = ([UInt8](), SSTDump.EntrySelection())
        (selection.showsValues, selection.onlyVisible) = (true, true)
        let output = Output(.table) { bytes += $0 }
        _ = try SSTDump(script.saved.disk, output).entries([directory], selection)
        output.flush()
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n")
            .compactMap { $0.wholeMatch(of: /\(etcd, slot 0\) (.*)  @\d+ put \d+ bytes(.*)/) }.map { "\($0.1):\($0.2)" }
    }

    @Test func `a restore to a time has the earlier keys, at a later and compacted revision`() throws {
        let first = log(.step(put("a", "1")))
        log(.step(put("b", "2")))
        try restore(until: .time(first.time))
        #expect(try rows().contains("state: revision 100000 compacted 100000 keys 1 leases 0"))
        let hasEtcd = try [first.time - 1, first.time].map {
            try RestorePoint(script.folder, script.folder.manifest(), at: .time($0)).hasEtcd
        }
        #expect(hasEtcd == [false, true])
    }

    @Test func `a keyspace stays with the lower half of a replayed split`() throws {
        log(.step(put("a", "1")))
        script.split(0, 0..<8192, into: 2, epoch: 2, in: 1)
        try restore()
        #expect(try script.saved.marks(in: "/new1").map { $0.flags.contains(.holdsEtcd) } == [true, false, false])
        #expect(try rows().count == 3 && rows(in: "/new1/groups/1/2-1-3") == [])
    }

    @Test func `sstdump shows every kind of row, and salvages them`() throws {
        log(.step(put("a\0b", "1")))
        log(.grant(lease: 255, seconds: 60))
        log(.step(put("a\0b", "22", lease: 255)))
        try restore()
        let (name, lease) = (#"name a\x00b"#, "00000000000000ff")
        let old = "createRevision 2 modRevision 2 version 1 length 1"
        let new = "createRevision 2 modRevision 3 version 2 length 2 lease \(lease)"
        let expected = [
            "attachment \(name) lease \(lease):", "live \(name): \(new)",
            "lease id \(lease): seconds 60 renewal 1 keys 1", "old \(name) until 3: \(old)",
            "state: revision 100000 compacted 100000 keys 1 leases 1",
            "change revision 2 position 0: event put \(name) \(old)  1",
            "change revision 3 position 0: event put \(name) \(new)  22",
        ]
        #expect(try rows() == expected)
        let tool = SSTDump(script.saved.disk, Output(.table) { _ in })
        _ = try tool.salvage([Self.restored], into: "/saved", script.saved.environment)
        #expect(try rows(in: "/saved") == expected)
        #expect(try tool.export(["/saved"], script.saved.environment).message.contains("keyspaces are left out"))
    }

    @Test func `a truncated row is shown as unreadable`() throws {
        for kind in "aklosv".utf8 {
            let (name, format) = (try #require(EtcdRowName([5, 0, 0, kind, 1])), Output(.table) { _ in }.keyFormat)
            #expect(
                name.text(format).hasPrefix("(etcd") && name.description(of: [], format).text.contains("unreadable")
            )
        }
    }

    @Test func `walreplay shows a transaction, and its values only on request`() throws {
        let key = EtcdKeyRange(Array("a".utf8))
        let transaction = EtcdTransaction(
            if: [EtcdComparison(key, .modRevision, .equal, 7)],
            then: [put("a", "secret")],
            else: [.range(EtcdRange(key))]
        )
        let entry = log(.step(.transaction(transaction)))
        let (command, output) = (LoggedCommand.commands(of: entry, group: GroupID(1))[0], Output(.table) { _ in })
        #expect(
            command.text(showsValue: false, output).split(separator: " ").joined(separator: " ")
                == "shard 0 etcdTxn [if name a target modRevision relation equal operand 7;"
                + " then [etcdPut 6 bytes name a]; else [etcdRange name a]]"
        )
        #expect(command.text(showsValue: true, output).contains("secret") && !command.names(key.key))
    }
}

import Foundation
import KVTestSupport
import Testing

extension EndToEnd.`the offline tools` {
    @Test(.thorough) func `save all of a tablet whose MANIFEST is damaged midway, and a log under its old numbers`()
        throws
    {
        let settings = ["storage.memtable_bytes=64KiB", "cluster.shards=2"]
        try TestCluster.run(nodes: 1, settings: settings) { cluster in
            // Restart between the writes, so that the manifest's first edit lists tables that later edits replace.
            try Self.fill(cluster, keys: 1_000)
            try cluster.script("stop")
            try cluster.script("start")
            try Self.fill(cluster, from: 1_000, keys: 2_000)
            try cluster.script("stop")
            let data = cluster.nodes[0].data
            let locations = try Self.locations(data)
            let tablet = try #require(locations["T"])
            let manifest = URL(filePath: try #require(locations["M"]))
            let expected = try Self.seen(tablet)
            let history = try Command.run(Programs.sstdump, ["manifest", tablet, "-o", "json"])
            let rows = try history.text.split(separator: "\n").map { try Self.object($0) }
            let edits = rows.filter { $0["type"] as? String == "edit" }
            try #require(edits.count > 2, "\(history.everything)")
            #expect((edits[0]["added"] as? [Any])?.isEmpty == false, "\(history.everything)")
            let second = try #require(edits[1]["offset"] as? Int)
            var bytes = try Data(contentsOf: manifest)
            bytes[second + 30] ^= 1
            try bytes.write(to: manifest)

            let new = cluster.folder.file("tablet").path
            let salvage = try Command.run(Programs.sstdump, ["salvage", tablet, "--into", new])
            #expect(salvage.code == 9, "\(salvage.everything)")
            #expect(try Self.seen(new) == expected, "\(salvage.everything)")

            let segments = try Self.segments(data + "/log")
            let last = try #require(segments.last)
            try #require(segments.count > 1)
            for (source, names) in [(data + "/log", segments), (data + "/log/" + last, [last])] {
                let saved = cluster.folder.file("log-\(names.count)").path
                let salvage = try Command.run(Programs.walreplay, ["salvage", source, "--into", saved])
                #expect(salvage.code == 0, "\(salvage.everything)")
                #expect(try Self.segments(saved) == names)
            }
        }
    }

    private static func segments(_ log: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: log).filter { $0.hasSuffix(".log") }.sorted()
    }

    @Test(.thorough) func `take an expired key that is not swept yet for absent`() throws {
        // The leader may sweep the key before it is killed, and that attempt then proves nothing.
        #expect(try (0..<8).contains { _ in try Self.lookUpExpiredKey().contains("{a}gone has expired") })
    }

    private static func lookUpExpiredKey() throws -> String {
        var text = ""
        try TestCluster.run(nodes: 1) { cluster in
            let connection = try RESPConnection(port: cluster.nodes[0].resp, within: 30)
            // Both keys share a slot, so the second write advances the logged time of the first key's tablet.
            #expect(try connection.ask("SET", "{a}gone", "1", "PX", "1") == .ok)
            usleep(20_000)
            #expect(try connection.ask("SET", "{a}kept", "2") == .ok)
            cluster.killAll()
            let tablets = cluster.folder.file("tablets").path
            // A killed node may not have logged that its last entries are committed, so replay with `--until`.
            let replay = try Command.run(
                Programs.walreplay,
                ["replay", cluster.nodes[0].data, "--into", tablets, "--until", "time:\(Int64.max)"]
            )
            #expect(replay.code == 0, "\(replay.everything)")
            #expect(try Self.seen(tablets) == [Row(key: Array("{a}kept".utf8), value: Array("2".utf8))])
            let get = try Command.run(Programs.sstdump, ["get", tablets, "{a}gone"])
            #expect(get.code == 0, "\(get.everything)")
            text = get.text
        }
        return text
    }
}

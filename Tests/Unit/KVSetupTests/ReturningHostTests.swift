import KVConfiguration
import KVEnvironment
import KVSimulation
import Testing

@testable import KVSetup

/// The founders kv1 and kv2 were lost, and return to kv3 and kv4.
struct ReturningHostTests {
    private let disk: SimulatedFileSystem
    private let survivors = ["kv3:7400", "kv4:7400"]

    init() throws {
        disk = try .withSetup()
        _ = try SetupFolder("/setup", disk).add([Host("kv3"), Host("kv4")], firstID: nil, now: start)
    }

    private func reset(_ names: [String], now: Int64 = start) throws {
        let setup = try SetupFolder("/setup", disk)
        try setup.reset(setup.plan.nodes(named: names), now: now)
    }

    private func loaded(_ bytes: [UInt8]) throws -> NodeConfiguration {
        try ConfigurationLoader.load(.init(file: ("kvnode.yaml", bytes))).configuration
    }

    @Test func `hosts that are added together know each other`() throws {
        #expect(try disk.installation("kv3").node.cluster.joinAddresses == ["kv1:7400", "kv2:7400", "kv4:7400"])
    }

    @Test func `one refused host adds none`() throws {
        let hosts = try [Host("kv5"), Host("kv1")]
        #expect(refusal { try SetupFolder("/setup", disk).add(hosts, firstID: nil, now: start) }.contains("node 1"))
        #expect(try SetupFolder("/setup", disk).plan.nodes.count == 4 && !disk.exists("/setup/kv5"))
    }

    @Test func `the join addresses of a large cluster include its standby`() throws {
        var plan = try plan((1...12).map { "kv\($0),zone=\($0 % 3)" }.joined(separator: " "))
        _ = try plan.add(Host("far,zone=west"))
        let addresses = plan.joinAddresses(for: [try plan.add(Host("new"))])
        #expect(addresses.count == 9 && addresses.contains("far:7400"))
    }

    @Test func `reset hosts join only the survivors, with their edits and a new certificate`() throws {
        disk.setContent(Array((disk.text("kv1/kvnode.yaml") + "# mine\n").utf8), of: "/setup/kv1/kvnode.yaml")
        let later = start + 400 * day
        try reset(["kv1"])
        try reset(["kv1", "2"], now: later)
        for host in ["kv1", "kv2"] {
            #expect(try disk.installation(host, now: later).node.cluster.joinAddresses == survivors)
        }
        #expect(disk.text("kv1/kvnode.yaml").hasSuffix("# mine\n"))
        #expect(refusal { try reset(["1", "2", "3", "4"]) }.contains("no host would be left"))
    }

    @Test func `a reset founder still joins after its folder was written again`() throws {
        try reset(["kv1"])
        try disk.removeTree("/setup/kv1")
        try disk.renew([1], now: start)
        #expect(try disk.installation("kv1").node.cluster.join != nil)
    }

    @Test func `the installed configuration keeps its edits, and a founder's folder is refused`() throws {
        let edited = disk.text("kv1/kvnode.yaml") + "log:\n  dir: /fast\n"
        let existing = Installation.Existing(configuration: Array(edited.utf8), hasData: true)
        func configuration() throws -> [UInt8] {
            let installation = try disk.installation("kv1")
            return try installation.joiningConfiguration(existing, installation.change(from: existing))
        }
        #expect(refusal(configuration).contains("'kvctl host reset 1'"))
        try reset(["kv1", "kv2"])
        let node = try loaded(configuration())
        #expect(node.cluster.joinAddresses == survivors && node.log.directory == "/fast")
    }

    @Test func `a configuration in flow style is left to the operator`() throws {
        let text = "node: {id: 1, data_dir: /d}\ncluster: {name: shop}\n"
        let refused = refusal { try JoinSetting.setting(["kv3:7400"], in: Array(text.utf8), at: "kvnode.yaml") }
        #expect(refused.contains(#"set 'join: "kv3:7400"'"#))
        let done = Array(text.replacing("shop", with: #"shop, join: "kv3:7400""#).utf8)
        #expect(try JoinSetting.setting(["kv3:7400"], in: done, at: "kvnode.yaml") == done)
    }
}

struct OldDataTests {
    private let disk = SimulatedFileSystem()
    private let aside = "old-5ca1ab1e00c0ffee"

    init() throws {
        for folder in ["/data", "/data/groups", "/fast"] { try disk.createDurableDirectory(folder) }
        for path in ["/data/LOCK", "/data/groups/table", "/fast/segment"] { try disk.replace(path, with: [1]) }
        try disk.replace("/data/node.yaml", with: Array("incarnation: 5ca1ab1e00c0ffee\nformed: true\n".utf8))
    }

    private func old(on disk: SimulatedFileSystem) throws -> OldData? { try OldData(in: "/data", log: "/fast", disk) }

    @Test func `only the data of a superseded or removed node is retired`() throws {
        let found = try #require(try old(on: disk))
        #expect(refusal { try found.requireRetired() }.contains("may still be in use"))
        for (path, text) in [("/data/SUPERSEDED", ""), ("/data/node.yaml", "removed: true\n")] {
            let copy = disk.copy()
            try copy.replace(path, with: Array(text.utf8))
            #expect(try old(on: copy)?.isRetired == true)
        }
    }

    @Test func `a running node keeps its data`() throws {
        let lock = try disk.lock("/data/LOCK")
        defer { lock.release() }
        let found = try #require(try old(on: disk))
        #expect(refusal { try found.setAside() }.contains("stop it"))
        #expect(disk.exists("/data/groups/table"))
    }

    @Test func `every file is kept, and an interrupted move continues`() throws {
        try disk.replace("/data/SUPERSEDED", with: [])
        let interrupted = disk.copy()
        try interrupted.createDirectory("/data/\(aside)")
        try interrupted.rename("/data/SUPERSEDED", to: "/data/\(aside)/SUPERSEDED")
        for disk in [disk, interrupted] {
            let found = try #require(try old(on: disk))
            try found.requireRetired()
            #expect(try found.setAside() == ["/data/\(aside)", "/fast/\(aside)"])
            #expect(try disk.list("/data").sorted() == ["LOCK", aside] && disk.list("/fast") == [aside])
            #expect(try disk.list("/data/\(aside)").sorted() == ["SUPERSEDED", "groups", "node.yaml"])
            #expect(disk.exists("/data/\(aside)/groups/table") && disk.exists("/fast/\(aside)/segment"))
            #expect(try old(on: disk) == nil)
        }
    }
}

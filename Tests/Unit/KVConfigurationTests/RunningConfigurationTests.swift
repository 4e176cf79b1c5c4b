import KVConfiguration
import Testing

@Suite struct RunningConfigurationTests {
    private func running(
        _ text: String = "",
        environment: [String: String] = [:],
        flags: [String] = []
    ) throws -> RunningConfiguration {
        RunningConfiguration(try load(least + text, environment: environment, flags: flags).get())
    }

    @Test func `a stored value overrides the file and the environment, but not a flag`() throws {
        var running = try running(
            "limits: {pipeline: 1, connections: 1, watched_keys: 1}\n",
            environment: ["KVNODE_LIMITS_CONNECTIONS": "2"],
            flags: ["limits.watched_keys=3"]
        )
        running.adopt(["limits.pipeline": "9", "limits.connections": "9", "limits.watched_keys": "9"], renewed: [])
        let limits = running.configuration.limits
        #expect([limits.pipeline, limits.connections, limits.watchedKeys] == [9, 9, 3])
        #expect(running.shown("limits.pipeline").origin == .cluster)
        #expect(running.shown("limits.watched_keys").stored == "9")
        #expect(running.problems.isEmpty)

        running.adopt([:], renewed: [])
        #expect(running.shown("limits.pipeline").origin.description.hasPrefix("f.yaml:2:"))
        #expect(running.configuration.limits.connections == 2)
    }

    @Test func `a change at run time lasts until it is undone or the setting is stored again`() throws {
        var running = try running()
        running.adopt(["limits.pipeline": "9"], renewed: ["limits.pipeline"])
        try running.change("limits.pipeline", to: "5")
        running.adopt(["limits.pipeline": "9", "logging.level": "debug"], renewed: ["logging.level"])
        #expect(running.configuration.limits.pipeline == 5)
        try running.change("limits.pipeline", to: nil)
        #expect(running.configuration.limits.pipeline == 9)
        try running.change("limits.pipeline", to: "5")
        running.adopt(["limits.pipeline": "9"], renewed: ["limits.pipeline"])
        #expect(running.configuration.limits.pipeline == 9)
    }

    @Test func `values that fit only together are all used`() throws {
        var running = try running()
        running.adopt(
            ["storage.l0.compact_at": "30", "storage.l0.slow_at": "40", "storage.l0.stop_at": "50"],
            renewed: []
        )
        let storage = running.configuration.storage
        #expect([storage.levelZeroCompactAt, storage.levelZeroSlowAt, storage.levelZeroStopAt] == [30, 40, 50])
    }

    @Test(arguments: [
        ("log.retain.bytes", "200MiB", "two segments"), ("limits.pipeline", "many", "whole number"),
        ("future.setting", "1", "release"), ("raft.heartbeat", "60ms", "release"),
    ])
    func `an unusable value is reported, and the others apply`(path: String, value: String, reason: String) throws {
        var running = try running("log: {segment_bytes: 128MiB}\n")
        var expected = running.configuration
        expected.limits.connections = 7
        running.adopt([path: value, "limits.connections": "7"], renewed: [])
        #expect(running.configuration == expected)
        #expect(running.shown.filter { $0.problem?.contains(reason) == true }.map(\.path) == [path])
    }

    @Test func `a change at run time ends with the stored value that it relied on`() throws {
        var running = try running()
        running.adopt(["log.retained_max": "8GiB"], renewed: [])
        try running.change("log.retain.bytes", to: "4GiB")
        running.adopt([:], renewed: ["log.retained_max"])
        #expect(running.shown("log.retain.bytes").value == "512MiB")
        #expect(running.problems.isEmpty)
    }

    @Test func `a value is checked before it is stored or removed`() throws {
        let running = try running()
        let stored = ["log.retain.bytes": "4GiB", "log.retained_max": "8GiB", "future.setting": "1"]
        #expect(try running.checkStoring("logging.slow_request", as: "1000ms", among: stored) == "1s")
        #expect(try running.checkStoring("future.setting", as: nil, among: stored) == nil)
        let refused: [(path: String, value: String?, reason: String)] = [
            ("log.retained_max", nil, "expected at least log.retain.bytes"),
            ("log.retained_max", "3GiB", "expected at least log.retain.bytes"),
            ("logging.slow_request", "5", "no unit"), ("raft.heartbeat", "60ms", "without a restart"),
            ("limits.pipline", nil, "nearest: limits.pipeline"),
            ("cluster.shards", "32", "kvctl shard split"), ("cluster.name", "b", "create a new cluster"),
            ("cluster.nodes", "1=a:1", "kvctl member"), ("cluster.join", "a:1", "kvctl member"),
        ]
        for (path, value, reason) in refused {
            let error = #expect(throws: RunningConfiguration.ChangeError.self) {
                try running.checkStoring(path, as: value, among: stored)
            }
            #expect(error?.text(about: path).contains(reason) == true, "\(path): \(String(describing: error))")
        }
    }

    @Test func `every live setting exists`() throws {
        #expect(Set(try running().shown.filter(\.isLive).map(\.path)) == LoadedConfiguration.livePaths)
    }
}

/// A workload on three nodes, whose cost `scripts/bench-guard` checks for regressions.
struct Scenario {
    static let all = [
        Scenario(name: "echo", workload: .echo, connections: 16, pipeline: 16),
        Scenario(name: "set-one", workload: .set, connections: 1, operations: 256),
        Scenario(name: "set", workload: .set),
        Scenario(name: "set-pipelined", workload: .set, connections: 16, pipeline: 16),
        Scenario(name: "set-follower", workload: .set, isAtFollower: true),
        Scenario(name: "get-one", workload: .get, connections: 1, operations: 256),
        Scenario(name: "get", workload: .get),
        Scenario(name: "get-pipelined", workload: .get, connections: 16, pipeline: 16),
        Scenario(name: "get-follower", workload: .get, isAtFollower: true),
        Scenario(name: "get-uncached", workload: .get, operations: 1_024, missesCache: true),
        Scenario(name: "hset", workload: .hashSet, operations: 1_024),
        Scenario(name: "zadd", workload: .sortedSetAdd, operations: 512),
    ]

    /// How many keys, fields or members exist before a load starts.
    static let keyCount = 4_096

    let name: String
    let workload: Workload
    var connections = 64
    var pipeline = 1
    /// How many operations are counted.
    var operations = 2_048
    var isAtFollower = false
    /// Whether the keys are in SSTables that are much larger than the block cache.
    var missesCache = false
}

import CCallgrind
import Glibc

/// Runs scenarios for scripts/bench-guard, and tells callgrind which part of each to count.
///
/// For each scenario it prints the name, the process whose profile has the counts, and the number of operations.
@main
enum KVGuard {
    static func main() {
        let arguments = Array(CommandLine.arguments.dropFirst())
        if arguments == ["--list"] { return print(Scenario.all.map(\.name).joined(separator: "\n")) }
        let scenarios = Scenario.all.filter { arguments.contains($0.name) }
        let isPlanted = arguments.contains("--plant")
        guard !scenarios.isEmpty, scenarios.count == arguments.count - (isPlanted ? 1 : 0) else {
            print("Usage: kvguard --list | [--plant] SCENARIO...  To compare the counts, run scripts/bench-guard.")
            exit(2)
        }
        do {
            let cluster = try GuardedCluster()
            // Starting the nodes takes seconds under callgrind, so start them once and fork for each scenario.
            for scenario in scenarios {
                let child = fork()
                if child == 0 {
                    try run(scenario, on: cluster, plantsAllocations: isPlanted)
                    return print(scenario.name, getpid(), scenario.operations)
                }
                var status: Int32 = 0
                guard child > 0, waitpid(child, &status, 0) == child, status == 0 else {
                    throw GuardError("scenario \(scenario.name) failed")
                }
            }
        } catch {
            print(error)
            exit(1)
        }
    }

    private static func run(_ scenario: Scenario, on cluster: GuardedCluster, plantsAllocations: Bool) throws {
        let (leader, follower) = try cluster.roles()
        let keys = Scenario.keyCount

        let filler = Clients(of: leader, connections: 1, pipeline: 64)
        filler.prepare((0..<keys).compactMap(scenario.workload.creating))
        try filler.finish()
        if scenario.missesCache { try cluster.compact(leader) }

        let clients = Clients(
            of: scenario.isAtFollower ? follower : leader,
            connections: scenario.connections,
            pipeline: scenario.pipeline
        )
        // Buffers grow to their working size before anything is counted.
        let warmUp = max(scenario.operations / 4, 2 * scenario.connections * scenario.pipeline)
        clients.prepare((0..<warmUp).map(scenario.workload.exchange))
        try clients.finish()

        let missesBefore = try cluster.cacheMisses(of: leader)
        clients.prepare((warmUp..<warmUp + scenario.operations).map(scenario.workload.exchange))
        clients.plantsAllocations = plantsAllocations
        kv_callgrind_start()
        try clients.finish()
        kv_callgrind_stop()
        let misses = try cluster.cacheMisses(of: leader) - missesBefore
        guard !scenario.missesCache || misses > scenario.operations * 3 / 4 else {
            throw GuardError("only \(misses) of \(scenario.operations) reads missed the block cache")
        }
    }
}

struct GuardError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) {
        self.description = description
    }
}

import KVBase
import KVNode
package import KVRequests
import KVService

/// Submits user management commands that exceed the format's size limits, followed by a valid command.
///
/// If group 0 logged the oversized commands, they would stop every replica permanently.
package enum UnfitOrderRun {
    package struct Outcome: Sendable {
        /// The error code of each command, or nil if the command succeeded.
        package var answers: [ServiceError.Code?] = []
        /// The reason for each group that stopped during the run.
        package var stops: [String] = []
    }

    // SENDABLE: the simulator runs in one thread.
    private final class Answers: @unchecked Sendable {
        var codes: [ServiceError.Code?] = []
    }

    /// - Throws: `SimulationViolation` if the cluster does not come up.
    package static func run(seed: UInt64) throws -> Outcome {
        let calm = CalmCluster(seed: seed)
        defer { calm.end() }
        let (host, node) = try calm.leader(of: .controller)
        let answers = Answers()
        let orders: [AccessCommand] = [
            .removeUser(String(repeating: "a", count: AccessLimits.nameBytesMax + 1)),
            .revoke("ann", prefixes: [[UInt8](repeating: 1, count: AccessLimits.prefixBytesMax + 1)]),
            .addUser("ann", isAdministrator: false, passwordHash: "", grants: []),
        ]
        for order in orders {
            host.home?.execute { node.change(order) { answers.codes.append($0?.code) } }
            calm.world.run(for: .seconds(1))
        }
        return Outcome(answers: answers.codes, stops: calm.cluster.live.flatMap { $0.node?.stops.map(\.reason) ?? [] })
    }
}

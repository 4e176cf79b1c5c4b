package import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
import KVReplication
package import KVRequests
package import KVService

/// Sends user changes that any node may take, such as ACL SETUSER, to the leader of group 0.
///
/// The leader answers once all nodes that it can reach have applied the change. A client can then use a new user, or
/// rely on a new restriction, on any node. The standby is awaited only for its own clients.
///
/// SENDABLE: touched on the home scheduler only.
package final class RuleChanges: @unchecked Sendable {
    package typealias Completion = @Sendable (Result<Int, ServiceError>) -> Void

    /// How long the answer waits for a node that is slow to apply the change.
    private static let patienceNanoseconds: UInt64 = 1_000_000_000

    private let core: NodeCore
    private let users: UserAdministration

    init(_ core: NodeCore, _ users: UserAdministration) {
        self.core = core
        self.users = users
    }

    /// Asks the leader of group 0 to apply a command, and reports how many users the command removed.
    ///
    /// Thread-safe.
    package func submit(_ command: AccessCommand, completion: @escaping Completion) {
        core.home.perform { [self] in
            // Check for a lockout here too, because this node's configuration may require authentication while the
            // leader's does not.
            if let refusal = users.lockOut(by: command) { return completion(.failure(refusal)) }
            send(command.encoded, completion)
        }
    }

    private func send(_ payload: [UInt8], _ completion: @escaping Completion) {
        // A repeated ACL SETUSER would add its selectors twice.
        core.controllerClient.sendToLeader(
            .userChange,
            .harmful(advice: "the users may or may not have been changed; check with ACL LIST"),
            timeoutNanoseconds: core.settings.group.requestTimeoutNanoseconds + 2 * Self.patienceNanoseconds
        ) {
            ControllerClient.Attempt(payload) { completion(.success(try ByteReader.decodeVarint($0))) }
        } failed: {
            completion(.failure($0))
        }
    }

    // MARK: At the leader

    /// Logs a command in group 0, which this node must lead, and replies with the number of users that it removed.
    package func order(_ payload: [UInt8], from asker: NodeID, reply: @escaping CallCompletion) throws {
        let command = try payload.withUnsafeBytes { try AccessCommand($0) }
        _ = try core.controllerClient.controllerForOrders()
        if let refusal = users.lockOut(by: command) { throw refusal }
        var trial = core.controller.access
        let outcome = trial.apply(command)
        if case .refused(let error) = outcome { throw error }
        let removed = core.controller.access.users.keys.filter { trial.users[$0] == nil }
        var count: [UInt8] = []
        count.append(varint: UInt64(removed.count))
        guard outcome == .applied else { return reply(.success(count)) }
        users.change(command) { [self, count] error in
            if let error { return reply(.failure(error)) }
            core.home.execute { [self] in awaitPeers(of: asker) { reply(.success(count)) } }
        }
    }

    /// Calls `completion` once the connected nodes have applied group 0's log as far as this node, or have timed out.
    private func awaitPeers(of asker: NodeID, _ completion: @escaping @Sendable () -> Void) {
        var index: [UInt8] = []
        index.append(varint: core.controller.appliedIndex)
        let peers = core.cluster.connected.keys.filter { core.cluster.sites.lets(asker, dependOn: $0) }.ordered()
        core.calls.callAll(peers, .usersApplied, index, timeoutNanoseconds: Self.patienceNanoseconds) { _ in
            completion()
        }
    }

    /// Replies once this node has applied group 0's log up to the index in `payload`.
    package func awaitIndex(_ payload: [UInt8], reply: @escaping CallCompletion) throws {
        assert(core.home.isCurrentOrIdle)
        let index: LogIndex = try ByteReader.decodeVarint(payload)
        core.lifecycle.wait(until: core.clock.monotonicNanoseconds + Self.patienceNanoseconds) { [self] in
            core.controller.appliedIndex >= index
        } then: {
            reply(.success([]))
        }
    }
}

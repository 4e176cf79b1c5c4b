import KVBase
import KVController
import KVEnvironment
import KVReplication
package import KVRequests
package import KVService

/// Sends user changes that may need a higher feature level, such as ACL SETUSER, to the leader of group 0.
///
/// The leader raises the feature level only if the change is valid and needs the higher level. It answers once all
/// nodes that it can reach have applied the change. A client can then use a new user, or rely on a new restriction, on
/// any node.
///
/// SENDABLE: touched on the home scheduler only.
package final class RuleChanges: @unchecked Sendable {
    package typealias Completion = @Sendable (Result<Int, ServiceError>) -> Void

    private static let retryNanoseconds: UInt64 = 50_000_000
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
            // Check here that all members support the command. A leader of an older release could not decode the
            // command, so its error would not explain the problem.
            if let feature = command.requiredFeature, feature.level >= FeatureLevel.operations,
                core.controller.state.featureLevel < feature.level
            {
                do throws(ServiceError) {
                    _ = try core.cluster.rise(to: UInt32(feature.level), for: feature.name)
                } catch {
                    return completion(.failure(error))
                }
            }
            send(
                command.encoded,
                until: core.clock.monotonicNanoseconds + core.settings.group.requestTimeoutNanoseconds,
                completion
            )
        }
    }

    private func send(_ payload: [UInt8], until deadline: UInt64, _ completion: @escaping Completion) {
        if let retirement = core.lifecycle.retirement { return completion(.failure(retirement)) }
        // If no leader is reachable, call this node itself, which then returns an error that explains the problem.
        let leader = core.cluster.controllerLeader.flatMap { core.calls.canCall($0) ? $0 : nil } ?? core.settings.node
        let timeout = core.settings.group.requestTimeoutNanoseconds + 2 * Self.patienceNanoseconds
        core.calls.call(leader, .userChange, payload, timeoutNanoseconds: timeout) { [self] answer in
            do {
                let count = try ByteReader.decode(answer.get()) { reader throws(DecodingError) in
                    try reader.readVarint(as: Int.self)
                }
                completion(.success(count))
            } catch {
                let failure = error as? ServiceError ?? ServiceError(.unknownOutcome, "an unreadable answer: \(error)")
                // Do not retry a command that may have been applied: a repeated ACL SETUSER would add its selectors
                // twice.
                if [.timeout, .unavailable].contains(failure.code) {
                    let text = "the users may or may not have been changed; check with ACL LIST (\(failure.message))"
                    return completion(.failure(ServiceError(.unknownOutcome, text)))
                }
                guard [.notLeader, .noLeader, .overloaded].contains(failure.code),
                    core.clock.monotonicNanoseconds < deadline, !core.lifecycle.isStopping
                else { return completion(.failure(failure)) }
                _ = core.home.schedule(afterNanoseconds: Self.retryNanoseconds) { [self] in
                    send(payload, until: deadline, completion)
                }
            }
        }
    }

    // MARK: At the leader

    /// Logs a command in group 0, which this node must lead, and replies with the number of users that it removed.
    func order(_ payload: [UInt8], reply: @escaping CallCompletion) throws {
        var command = try payload.withUnsafeBytes { try AccessCommand($0) }
        let group = try core.controllerClient.controllerForOrders()
        if let refusal = users.lockOut(by: command) { throw refusal }
        var trial = core.controller.access
        let outcome = trial.apply(command)
        if case .refused(let error) = outcome { throw error }
        let removed = core.controller.access.users.keys.filter { trial.users[$0] == nil }
        var count: [UInt8] = []
        count.append(varint: UInt64(removed.count))
        guard outcome == .applied else { return reply(.success(count)) }
        // Use the older single-user command if possible, because it works at every feature level.
        if case .removeUsers = command, removed.count == 1 { command = .removeUser(removed[0]) }
        if let feature = command.requiredFeature, core.controller.state.featureLevel < feature.level {
            group.proposeControl(try core.cluster.rise(to: UInt32(feature.level), for: feature.name).encoded)
        }
        users.change(command) { [self, count] error in
            if let error { return reply(.failure(error)) }
            core.home.execute { [self] in awaitPeers { reply(.success(count)) } }
        }
    }

    /// Calls `completion` once every connected node has applied group 0's log as far as this node, or has timed out.
    private func awaitPeers(_ completion: @escaping @Sendable () -> Void) {
        var index: [UInt8] = []
        index.append(varint: core.controller.appliedIndex)
        let peers = core.cluster.connected.keys.ordered()
        guard !peers.isEmpty else { return completion() }
        // SENDABLE: calls complete on the home scheduler.
        nonisolated(unsafe) var remaining = peers.count
        for peer in peers {
            core.calls.call(peer, .usersApplied, index, timeoutNanoseconds: Self.patienceNanoseconds) { _ in
                remaining -= 1
                if remaining == 0 { completion() }
            }
        }
    }

    /// Replies once this node has applied group 0's log up to the index in `payload`.
    func awaitIndex(_ payload: [UInt8], reply: @escaping CallCompletion) throws {
        let index = try ByteReader.decode(payload) { reader throws(DecodingError) in try reader.readVarint() }
        core.lifecycle.wait(until: core.clock.monotonicNanoseconds + Self.patienceNanoseconds) { [self] in
            core.controller.appliedIndex >= index
        } then: {
            reply(.success([]))
        }
    }
}

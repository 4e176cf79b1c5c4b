package import KVBase
import KVController
import KVEnvironment
package import KVNodeCore
import KVReplication
package import KVRequests
package import KVService

/// Sends a change of the eviction rules to the leader of group 0, and logs it there.
///
/// SENDABLE: touched on the home scheduler only; the methods of `EvictionService` hop there.
package final class EvictionOrders: EvictionService, @unchecked Sendable {
    /// How long to wait for all nodes to follow new rules.
    ///
    /// A confirmation of the old rules expires within this time, even on a node whose clock runs 20 % slower.
    private static let followNanoseconds = EvictionKeeper.confirmationNanoseconds / 4 * 5

    private let core: NodeCore
    private let keeper: EvictionKeeper

    init(_ core: NodeCore, _ keeper: EvictionKeeper) {
        self.core = core
        self.keeper = keeper
    }

    private var now: UInt64 { core.clock.monotonicNanoseconds }
    private var setting: EvictionSetting { core.controller.state.eviction }

    package func observe(_ observer: @escaping @Sendable (EvictionStatus) -> Void) { keeper.observe(observer) }

    // MARK: At the client's node

    package func boundSize(completion: @escaping @Sendable (UInt64?) -> Void) {
        core.home.perform { [self] in keeper.boundSize(on: core.host, completion: completion) }
    }

    package func changeRules(
        _ edit: @escaping @Sendable (inout EvictionRules) -> Void,
        completion: @escaping @Sendable (ServiceError?) -> Void
    ) {
        core.home.perform { [self] in send(edit, completion) }
    }

    private func send(
        _ edit: @escaping @Sendable (inout EvictionRules) -> Void,
        _ completion: @escaping @Sendable (ServiceError?) -> Void
    ) {
        let patience = core.settings.group.requestTimeoutNanoseconds + Self.followNanoseconds
        core.controllerClient.sendToLeader(.evictionRules, .harmless, timeoutNanoseconds: patience) { [self] in
            var order = RulesOrder(base: setting.generation, rules: setting.rules)
            edit(&order.rules)
            return ControllerClient.Attempt(order.encoded) { [self, order] _ in
                core.lifecycle.wait(until: now + patience) { [self] in
                    setting.generation > order.base || setting.rules == order.rules
                } then: { [self] in
                    keeper.publish()
                    completion(nil)
                }
            }
        } failed: {
            completion($0)
        }
    }

    // MARK: At the leader of group 0

    package func obey(_ order: RulesOrder, reply: @escaping CallCompletion) throws {
        let control = try core.controllerClient.controllerForOrders()
        guard order.base == setting.generation else {
            throw ServiceError(.unavailable, "the eviction rules have changed meanwhile; try again")
        }
        guard order.rules != setting.rules else {
            // Unchanged rules are not logged. Use a read barrier instead to confirm that no newer leader has changed
            // the rules.
            return control.barrier { [self] error in
                if let error { reply(.failure(error)) } else { answerWhenFollowed(order.base, reply) }
            }
        }
        let generation = max(setting.generation + 1, core.host.clock.wallMilliseconds)
        core.controllerClient.order(.evictionSet(order.rules, generation: generation), control) { [self] error in
            if let error { return reply(.failure(error)) }
            core.home.perform { [self] in answerWhenFollowed(generation, reply) }
        }
    }

    /// Replies once the main site, which has all leaders, has reported the new rules, or after `followNanoseconds`.
    ///
    /// A member that has not reported by then no longer evicts under the old rules, because its confirmation has
    /// expired.
    private func answerWhenFollowed(_ generation: UInt64, _ reply: @escaping CallCompletion) {
        core.lifecycle.wait(until: now + Self.followNanoseconds) { [self] in
            keeper.board.isFollowed(generation, by: core.cluster.mainSiteMembers)
        } then: {
            reply(.success([]))
        }
    }
}

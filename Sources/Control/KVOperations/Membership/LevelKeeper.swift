import KVAdminModel
import KVBase
import KVController
import KVNodeCore
package import KVRequests
import KVService
import Logging

/// Raises the cluster's feature level: to the floor by itself, and beyond it when an operator finishes an upgrade.
///
/// SENDABLE: touched on the home scheduler only.
package final class LevelKeeper: @unchecked Sendable {
    /// How long a starting node gives its first connections to find a member that runs an outdated release.
    private static let lookNanoseconds: UInt64 = 1_000_000_000

    private let core: NodeCore
    private var firstLookAt: UInt64?
    private var hasWarned = false

    init(_ core: NodeCore) { self.core = core }

    /// Asks group 0 to raise the level to the floor, unless that would stop a running member.
    ///
    /// An absent member is not awaited. If its release is outdated, the others refuse it until it is upgraded.
    package func pursueFloor(now: UInt64) {
        assert(core.home.isCurrentOrIdle)
        guard core.cluster.isBelowFloor, core.lifecycle.retirement == nil else { return }
        let since = firstLookAt ?? now
        firstLookAt = since
        guard core.peers.outdated.nodes(at: now).isEmpty else {
            if !exchange(&hasWarned, with: true), let error = core.cluster.floorError {
                core.log.warning("waiting for the upgrade of other nodes", metadata: ["reason": "\(error.message)"])
            }
            return
        }
        guard now >= since + Self.lookNanoseconds || core.cluster.members.keys.allSatisfy(core.cluster.isReachable)
        else { return }
        core.controllerClient.tellController(.levelRaised(core.settings.featureLevelMin))
    }

    /// Raises the level to the highest that any member supports; the result says whether it was lower.
    package func finishUpgrade(completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void) {
        core.home.perform { [self] in
            core.controllerClient.whenControllerIsIdle { [self] in
                do throws(ServiceError) {
                    let group = try core.controllerClient.controllerForOrders()
                    guard let level = try nextLevel() else { return completion(.success(false)) }
                    core.log.notice("raising the feature level", metadata: ["level": "\(level)"])
                    core.controllerClient.order(.levelRaised(level), group) {
                        completion($0.map { .failure($0) } ?? .success(true))
                    }
                } catch {
                    completion(.failure(error))
                }
            }
        }
    }

    /// The level that finishes the upgrade; nil if the cluster has it.
    ///
    /// - Throws: unless every member is connected and supports that level.
    private func nextLevel() throws(ServiceError) -> UInt32? {
        var levels = core.cluster.connected.mapValues(\.featureLevel)
        levels[core.settings.node] = core.settings.featureLevel
        // A leader that is not upgraded yet must not report success, so the members count too.
        guard let newest = levels.values.max(), newest > core.controller.state.featureLevel else { return nil }
        for id in core.controller.state.nodes.keys.ordered() where levels[id] != newest {
            let text =
                levels[id] == nil
                ? "is not connected: every member must confirm that it supports feature level \(newest)"
                : "runs a version that does not support feature level \(newest): upgrade it first"
            throw ServiceError(.conflict, "node \(id) \(text)")
        }
        return newest
    }
}

extension LevelKeeper {
    var handlers: [AdminHandler] {
        [
            AdminHandler(\.members.finishUpgrade) { _ in
                MemberReceipt(changed: try await awaitResult(self.finishUpgrade))
            }
        ]
    }
}

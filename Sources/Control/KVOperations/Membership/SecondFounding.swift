import KVAdminModel
package import KVBase
import KVController
import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
import KVRouting
import KVService
package import KVTransport
import Logging

/// Stops a founder that has lost its data together with all other founders, once it meets a node of the real cluster.
///
/// The founders' configuration gives the same cluster id again, and none of them remembers the others' incarnations.
/// Only a node that joined later does, such as a standby node. See docs/design/core.md, "Founded again".
///
/// SENDABLE: touched on the home scheduler only.
package final class SecondFounding: @unchecked Sendable {
    private static let markerName = "FOUNDED-AGAIN"
    private static let acceptanceName = "FOUNDED-AGAIN-ACCEPTED"
    /// How long this node keeps dialing a stranger, and asks no other one.
    private static let inquiryNanoseconds: UInt64 = 5_000_000_000

    private let core: NodeCore
    private let parking: RequestParking
    private var isAccepted = false
    private var isAsking = false

    init(_ core: NodeCore, _ parking: RequestParking) { (self.core, self.parking) = (core, parking) }

    private var markerPath: String { core.settings.dataDirectory + "/" + Self.markerName }
    private var acceptancePath: String { core.settings.dataDirectory + "/" + Self.acceptanceName }

    /// Restored and recovered clusters do not get their ids from the configuration.
    private var isPossible: Bool {
        let own = core.identityStore.identity
        return core.lifecycle.isFormed && !own.isJoined && own.cluster == own.logCluster && !isAccepted
            && !core.lifecycle.isRetired
    }

    /// Resumes the stored state; call it before the first tick or message.
    package func start() {
        assert(core.home.isCurrentOrIdle)
        isAccepted = core.environment.fileSystem.exists(acceptancePath)
        guard isPossible, core.environment.fileSystem.exists(markerPath) else { return }
        stop("\(markerPath) names a node that knows this one with other data")
    }

    /// Dials a node that has this cluster's id but is not a member, because only the accepting side gives its verdict.
    package func meet(_ hello: PeerHello) {
        assert(core.home.isCurrentOrIdle)
        guard isPossible, !isAsking, hello.cluster == core.identity.cluster, !hello.isBlank,
            core.cluster.members[hello.node] == nil, let transport = core.outbox.transport,
            !transport.peers.contains(hello.node), let address = hello.addresses["peer"] ?? guessedAddress(of: hello)
        else { return }
        isAsking = true
        transport.setPeer(hello.node, address: address)
        _ = core.home.schedule(afterNanoseconds: Self.inquiryNanoseconds) { [weak self] in
            guard let self else { return }
            isAsking = false
            let isKnown =
                core.cluster.members[hello.node] != nil || core.peers.receivedIntroduction.members[hello.node] != nil
            if !isKnown { core.outbox.transport?.removePeer(hello.node) }
        }
    }

    /// A node that listens on all interfaces advertises no address, and usually has the same port as this one.
    private func guessedAddress(of hello: PeerHello) -> String? {
        guard !hello.source.isEmpty, let port = core.cluster.members[core.settings.node]?.split(separator: ":").last
        else {
            return nil
        }
        return (hello.source.contains(":") ? "[\(hello.source)]" : hello.source) + ":" + port
    }

    package func peerRefuses(_ node: NodeID, reason: String) {
        assert(core.home.isCurrentOrIdle)
        let prefix = Admission.Refusal.lostDataPrefix(of: core.settings.node, core.identity.incarnation, knownTo: node)
        guard isPossible, core.cluster.members[node] == nil, reason.hasPrefix(prefix) else { return }
        stopDurably("node \(node) has this cluster's id, but knows node \(core.settings.node) with other data")
    }

    /// Stops if a node that this cluster has never had was recovered from a cluster with the same id.
    package func peerIsInOtherCluster(_ hello: PeerHello) {
        assert(core.home.isCurrentOrIdle)
        let state = core.controller.state
        // A replica of group 0 that is behind may only have missed that node's joining.
        guard isPossible, hello.cluster.descends(from: core.identity.cluster), !hello.isBlank, state.cluster != nil,
            let control = core.groups[.controller], control.appliedIndex >= control.commitIndex,
            core.leaders.leader(of: .controller) != nil, core.identityStore.identity.peers[hello.node] == nil,
            state.nodes[hello.node] == nil, state.removed[hello.node] == nil
        else { return }
        stopDurably("\(hello.nodeAndAddress) runs in a cluster that was recovered from an earlier one with this id")
    }

    private func stopDurably(_ evidence: String) {
        stop(evidence)
        core.environment.errands.submit { [fileSystem = core.environment.fileSystem, markerPath, log = core.log] in
            do { try fileSystem.replace(markerPath, with: Array((evidence + "\n").utf8)) } catch {
                log.error("cannot record that the cluster was founded again", metadata: ["error": "\(error)"])
            }
        }
    }

    private func stop(_ evidence: String) {
        let text =
            "this node serves no requests, because the cluster was founded twice, as when hosts start without their data:"
            + " \(evidence). If this host's disk is only unmounted, stop the node, mount the disk and start it. If its data"
            + " is lost, stop it, and continue with the other node, which may need 'kvctl cluster recover'. If this node has the data that you want,"
            + " stop the other node, and run 'kvctl cluster resume'"
        core.health.raise(.foundedAgain, text)
        core.log.critical("\(text)")
        follow(isStopped: true)
        if let retirement = core.lifecycle.retirement { parking.failAll(.leader, with: retirement) }
    }

    /// A fenced replica of group 0 still lets the operator log in.
    private func follow(isStopped: Bool) {
        core.lifecycle.participation.isFoundedAgain = isStopped
        for group in core.groups.sorted { group.setFenced(isStopped) }
    }

    /// Serves again, also after later meetings; the result says whether the node had stopped.
    package func resume(completion: @escaping @Sendable (Result<Bool, ServiceError>) -> Void) {
        core.home.perform { [self] in
            guard core.lifecycle.participation.isFoundedAgain else { return completion(.success(false)) }
            core.environment.errands.submit { [self, fileSystem = core.environment.fileSystem] in
                do {
                    try fileSystem.replace(acceptancePath, with: [])
                    // The acceptance overrides the marker, so a failure to remove it does no harm.
                    try? fileSystem.remove(markerPath)
                } catch { return completion(.failure(ServiceError(.unavailable, "\(error); check the disk"))) }
                core.home.execute { [self] in
                    isAccepted = true
                    core.health.clear(.foundedAgain)
                    core.log.notice("serving the cluster that was founded again")
                    follow(isStopped: false)
                    completion(.success(true))
                }
            }
        }
    }

    var handlers: [AdminHandler] {
        [AdminHandler(\.recovery.resume) { _ in Resumption(changed: try await awaitResult(self.resume)) }]
    }
}

package import KVBase
package import KVNodeCore
import KVRequests
package import KVService
import KVTransport
import Logging

/// Carries the messages of pub/sub and CLIENT TRACKING to peers, through a third node if necessary.
///
/// See docs/formats/peer-call.md, topics 50 and 51.
///
/// SENDABLE: touched on the home scheduler only.
package final class MessageRelay: @unchecked Sendable {
    private let core: NodeCore
    private let messageLinks: MessageLinks

    init(_ core: NodeCore, _ messageLinks: MessageLinks) {
        self.core = core
        self.messageLinks = messageLinks
    }

    package var messageHub: MessageHub? { core.messages }

    /// Opens or closes the link to a peer whose connection has changed.
    package func updateMessageLink(to node: NodeID) {
        assert(core.home.isCurrentOrIdle)
        if core.cluster.isConnected(node) {
            messageLinks.connect(node)
        } else {
            messageLinks.disconnect(node)
        }
    }

    /// Keeps the main site's publishers and subscribers from waiting for the standby; call it when the sites change.
    package func followSites() {
        assert(core.home.isCurrentOrIdle)
        messageLinks.unawaited = core.cluster.sites.standby.filter { !core.cluster.mayDepend(on: $0) }
    }

    package func sendMessages() { messageLinks.flush { send($0, to: $1, completion: $2) } }

    /// Invalidates the caches of tracking clients, because key events can be lost during a change of leader.
    package func noteLeadersForTracking(of groups: [GroupID]) {
        assert(core.home.isCurrentOrIdle)
        if groups.contains(where: { $0 != .controller }) { core.messages.invalidateAll() }
    }

    /// Sends a batch directly, or through the link's relay.
    private func send(_ batch: [UInt8], to target: NodeID, completion: @escaping CallCompletion) {
        guard let relay = messageLinks.relay(to: target) else {
            return core.calls.call(target, .messages, batch, completion: completion)
        }
        core.calls.call(relay, .relayedMessages, header(to: target) + batch, completion: completion)
    }

    /// Checks the relayed links, and looks for relays to unreachable members if this node has subscribers.
    ///
    /// A relayed link opens only after the member has answered a probe, so dead members get no link.
    package func maintain() {
        assert(core.home.isCurrentOrIdle)
        messageLinks.checkRelayedLinks(send)
        guard core.settings.relaysMessages, core.messages.statistics.subscriptions.values.contains(where: { $0 > 0 })
        else { return }
        let missing = core.cluster.members.keys.filter(lacksLink)
        // A link between two nodes of the main site must not run through the standby.
        let mayRelay = { [self] (node: NodeID) in messageLinks.isLinked(to: node) && core.cluster.mayDepend(on: node) }
        guard !missing.isEmpty,
            let relay = messageLinks.nextRelay(
                among: core.cluster.connected.keys.filter(mayRelay).ordered()
            )
        else { return }
        for member in missing.ordered() {
            core.calls.call(relay, .relayedMessages, header(to: member)) { [self] result in
                guard case .success = result, lacksLink(member) else { return }
                core.log.notice(
                    "a member is not connected, so messages are relayed",
                    metadata: ["peer": "\(member)", "relay": "\(relay)"]
                )
                messageLinks.connect(member, through: relay)
            }
        }
    }

    /// Relays a batch, or delivers it if this node is its target.
    package func receive(_ payload: [UInt8], from sender: NodeID, reply: @escaping CallCompletion) throws {
        assert(core.home.isCurrentOrIdle)
        let (origin, target, start) = try payload.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return (NodeID(try reader.readVarint()), NodeID(try reader.readVarint()), reader.offset)
        }
        if target == core.settings.node, origin != target {
            messageLinks.receive(Array(payload[start...]), from: origin, through: sender, reply: reply)
        } else if origin == sender {
            core.calls.call(target, .relayedMessages, payload, completion: reply)
        } else {
            throw ServiceError(.badRequest, "messages from node \(origin) cannot pass through a second relay")
        }
    }

    private func lacksLink(_ member: NodeID) -> Bool {
        member != core.settings.node && !core.cluster.isConnected(member) && !messageLinks.isLinked(to: member)
    }

    private func header(to target: NodeID) -> [UInt8] { [UInt8](fields: core.settings.node, target) }
}

import KVBase
import KVReplication
import KVRequests

/// Carries messages through a third node if two members cannot connect. docs/formats/peer-call.md, topic 51
///
/// Home scheduler only.
struct MessageRelay {
    private let node: Node
    private var links: MessageLinks { node.messageLinks }

    init(_ node: Node) { self.node = node }

    /// Sends a batch by the route of its link.
    func send(_ batch: [UInt8], to target: NodeID, completion: @escaping CallCompletion) {
        guard let relay = links.relay(to: target) else {
            return node.call(target, .messages, batch, completion: completion)
        }
        node.call(relay, .relayedMessages, header(to: target) + batch, completion: completion)
    }

    /// Checks the relayed links, and looks for a route to each member without a link if clients listen here.
    ///
    /// A link opens only once the member has answered, so a dead member changes nothing.
    func maintain() {
        links.checkRelayedLinks(send)
        guard node.settings.relaysMessages, node.messages.statistics.subscriptions.values.contains(where: { $0 > 0 })
        else { return }
        let missing = node.members.keys.filter(lacksLink)
        guard !missing.isEmpty,
            let relay = links.nextRelay(among: node.connected.keys.filter(links.isLinked).ordered())
        else { return }
        for member in missing.ordered() {
            node.call(relay, .relayedMessages, header(to: member)) { [node] result in
                guard case .success = result, MessageRelay(node).lacksLink(member) else { return }
                node.log.notice(
                    "a member is not connected, so messages are relayed",
                    metadata: ["peer": "\(member)", "relay": "\(relay)"]
                )
                node.messageLinks.connect(member, through: relay)
            }
        }
    }

    /// Passes a question on, or takes it if this node is its target.
    func receive(_ payload: [UInt8], from sender: NodeID, reply: @escaping CallCompletion) throws {
        let (origin, target, start) = try payload.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return (NodeID(try reader.readVarint()), NodeID(try reader.readVarint()), reader.offset)
        }
        if target == node.settings.node, origin != target {
            links.receive(Array(payload[start...]), from: origin, through: sender, reply: reply)
        } else if origin == sender {
            node.call(target, .relayedMessages, payload, completion: reply)
        } else {
            throw ServiceError(.badRequest, "messages from node \(origin) cannot pass through a second relay")
        }
    }

    private func lacksLink(_ member: NodeID) -> Bool {
        member != node.settings.node && !node.isConnected(member) && !links.isLinked(to: member)
    }

    private func header(to target: NodeID) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(varint: node.settings.node.rawValue)
        bytes.append(varint: target.rawValue)
        return bytes
    }
}

package import KVBase
package import KVController

/// The list of group 0's voters and of the standby's nodes, which one member sends to another.
///
/// A node that was offline may know none of the current voters. It would refuse them as unknown nodes, and never catch
/// up. Likewise, a standby node may learn of another standby node only from entries that wait for that node's progress.
/// See docs/formats/peer-call.md.
package struct Introduction: Equatable {
    package struct Member: Equatable {
        package let incarnation: Incarnation
        package let address: String
    }

    /// The index in group 0's log as of which the list holds.
    package private(set) var controllerIndex: LogIndex = 0
    package private(set) var members: [NodeID: Member] = [:]

    init() {}

    package init(_ state: ControllerState, controllerIndex: LogIndex) {
        self.controllerIndex = controllerIndex
        // Include voters that are leaving or being demoted, because one of them may still be the leader.
        for placement in (state.groups[.controller] ?? [:]).values
        where placement.isVoter || placement.isArriving || state.isStandby(placement.node) {
            guard let node = state.nodes[placement.node], let incarnation = node.incarnation,
                let address = node.addresses["peer"]
            else { continue }
            members[placement.node] = Member(incarnation: incarnation, address: address)
        }
    }

    /// Adds a node that is known to be a member as of an index in group 0's log.
    package mutating func add(_ node: NodeID, _ incarnation: Incarnation, address: String, asOf index: LogIndex) {
        controllerIndex = max(controllerIndex, index)
        members[node] = Member(incarnation: incarnation, address: address)
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { (reader) throws(DecodingError) in
            var read = Introduction()
            read.controllerIndex = try reader.readVarint()
            while !reader.isAtEnd {
                guard read.members.count < ControllerFormat.nodesMax else {
                    throw .invalid(offset: reader.offset, what: "more than \(ControllerFormat.nodesMax) members")
                }
                let (node, incarnation) = (NodeID(try reader.readVarint()), Incarnation(try reader.readVarint()))
                read.members[node] = Member(incarnation: incarnation, address: try reader.readText())
            }
            return read
        }
    }

    package var encoded: [UInt8] {
        var bytes = [UInt8](fields: controllerIndex)
        for (node, member) in members.ordered(by: { $0.key < $1.key }) {
            bytes.append(fields: node, member.incarnation.rawValue, member.address)
        }
        return bytes
    }
}

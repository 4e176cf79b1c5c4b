import KVAdminModel
package import KVBase
import KVNodeCore
import KVService

// The encoding of the response to a peer call with the topic `placement`; see docs/formats/peer-call.md.

extension ClusterPlacement {
    package var encoded: [UInt8] {
        // The conversion cannot fail, because a node only puts numeric ids into a status.
        func number(_ id: String) -> UInt64 { UInt64(id) ?? 0 }
        var bytes: [UInt8] = []
        bytes.append(bits: isEnabled, isPaused, isAtRest)
        bytes.append(varint: UInt64(replicas))
        bytes.append(optional: driver.map(number))
        bytes.append(list: controllers) { $0.append(varint: number($1)) }
        bytes.append(list: nodes) { bytes, node in
            bytes.append(varints: number(node.id), node.bytes, node.usedBytes, node.capacityBytes)
            bytes.append(varints: UInt64(node.replicas), UInt64(node.leaders))
            bytes.append(bits: node.isReachable, node.isDraining, node.isStandby)
            bytes.append(text: node.zone)
        }
        bytes.append(list: groups) { bytes, group in
            bytes.append(varints: number(group.id), group.bytes)
            bytes.append(optional: group.leader.map(number))
            bytes.append(bits: group.isPinned)
            bytes.append(list: group.nodes) { $0.append(varint: number($1)) }
            bytes.append(list: group.shards) { $0.append(varint: number($1)) }
        }
        bytes.append(list: steps) { bytes, step in
            bytes.append(text: step.kind)
            bytes.append(varints: number(step.group), step.bytes, step.arrivedBytes)
            bytes.append(optional: step.from.map(number))
            bytes.append(optional: step.to.map(number))
            bytes.append(text: step.goal ?? "")
            bytes.append(text: step.text)
        }
        for remarks in [goals.map { ($0.goal, $0.isMet, $0.text) }, waiting.map { ($0.goal, $0.isBlocked, $0.text) }] {
            bytes.append(list: remarks) { bytes, remark in
                bytes.append(text: remark.0)
                bytes.append(bits: remark.1)
                bytes.append(text: remark.2)
            }
        }
        // The roles need no new format version: a cluster with roles has a feature level that excludes older nodes.
        guard !standbyZones.isEmpty || !preferredZones.isEmpty else { return bytes }
        for zones in [standbyZones, preferredZones] { bytes.append(list: zones) { $0.append(text: $1) } }
        for group in groups { bytes.append(list: group.standbyNodes) { $0.append(varint: number($1)) } }
        return bytes
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            var status = ClusterPlacement()
            (status.isEnabled, status.isPaused, status.isAtRest) = try reader.readBits()
            status.replicas = try reader.readVarint(as: Int.self)
            status.driver = try reader.readOptional()?.description
            status.controllers = try (reader.readIDs() as [NodeID]).map(\.description)
            for _ in 0..<(try reader.readListCount()) { status.nodes.append(try reader.readPlacedNode()) }
            for _ in 0..<(try reader.readListCount()) { status.groups.append(try reader.readPlacedGroup()) }
            for _ in 0..<(try reader.readListCount()) { status.steps.append(try reader.readStep().report) }
            for _ in 0..<(try reader.readListCount()) {
                status.goals.append(try Goal(reader.readName(), isMet: reader.readBits().0, reader.readText()))
            }
            for _ in 0..<(try reader.readListCount()) {
                status.waiting.append(try Wait(reader.readName(), isBlocked: reader.readBits().0, reader.readText()))
            }
            guard !reader.isAtEnd else { return status }
            for _ in 0..<(try reader.readListCount()) { status.standbyZones.append(try reader.readText()) }
            for _ in 0..<(try reader.readListCount()) { status.preferredZones.append(try reader.readText()) }
            for index in status.groups.indices {
                status.groups[index].standbyNodes = try (reader.readIDs() as [NodeID]).map(\.description)
            }
            return status
        }
    }
}

extension ByteReader {
    fileprivate mutating func readName<Name: RawRepresentable<String>>() throws(DecodingError) -> Name {
        let start = offset
        guard let name = Name(rawValue: try readText()) else {
            throw .invalid(offset: start, what: "an unknown \(Name.self)")
        }
        return name
    }

    fileprivate mutating func readPlacedNode() throws(DecodingError) -> ClusterPlacement.Node {
        var node = ClusterPlacement.Node(id: try readID())
        (node.bytes, node.usedBytes, node.capacityBytes) = try (readVarint(), readVarint(), readVarint())
        (node.replicas, node.leaders) = try (readVarint(as: Int.self), readVarint(as: Int.self))
        (node.isReachable, node.isDraining, node.isStandby) = try readBits()
        node.zone = try readText()
        return node
    }

    fileprivate mutating func readPlacedGroup() throws(DecodingError) -> ClusterPlacement.Group {
        var group = ClusterPlacement.Group(id: try readID())
        group.bytes = try readVarint()
        group.leader = try readOptional()?.description
        (group.isPinned, _, _) = try readBits()
        group.nodes = try (readIDs() as [NodeID]).map(\.description)
        group.shards = try (readIDs() as [ShardID]).map(\.description)
        return group
    }

    fileprivate mutating func readStep() throws(DecodingError) -> PlacementStep {
        var step = try PlacementStep(readName(), readID())
        (step.bytes, step.arrivedBytes) = try (readVarint(), readVarint())
        step.source = try readOptional().map { NodeID($0) }
        step.target = try readOptional().map { NodeID($0) }
        step.goal = PlacementGoal(rawValue: try readText())
        step.text = try readText()
        return step
    }
}

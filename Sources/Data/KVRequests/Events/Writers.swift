package import KVBase

//   list of varint node · u8 has a sole writer [· writer] · list of: varint length · key · writer
//   writer   varint node · varint client
//
// docs/formats/proxy.md

/// A Redis connection that must not be told of its own changes, because it tracks keys with NOLOOP.
package struct Writer: Hashable, Sendable {
    package let node: NodeID
    package let client: UInt64

    package init(node: NodeID, client: UInt64) { (self.node, self.client) = (node, client) }
}

/// The tracking clients behind a write request; it travels next to the request, and is never logged.
package final class Writers: Sendable, Equatable {
    /// The writer of all of the request's changes.
    package let sole: Writer?
    /// If the request holds the writes of several clients: the stored keys that only one of them has written.
    package let byKey: [[UInt8]: Writer]
    /// The nodes that must learn of the changes before the request is answered.
    package let waitingNodes: [NodeID]

    package init(sole: Writer? = nil, byKey: [[UInt8]: Writer] = [:], waitingNodes: [NodeID] = []) {
        (self.sole, self.byKey, self.waitingNodes) = (sole, byKey, waitingNodes)
    }

    package static func == (a: Writers, b: Writers) -> Bool {
        a.sole == b.sole && a.byKey == b.byKey && a.waitingNodes == b.waitingNodes
    }

    /// The writer that has caused an event; no client causes an expiry or an eviction.
    package func writer(of event: KeyEvent, _ key: UnsafeRawBufferPointer) -> Writer? {
        guard event != .expired, event != .hexpired, event != .evicted else { return nil }
        return byKey.isEmpty ? sole : byKey[Array(key)]
    }

    package convenience init(_ reader: inout ByteReader) throws(DecodingError) {
        func writer(_ reader: inout ByteReader) throws(DecodingError) -> Writer {
            Writer(node: NodeID(try reader.readVarint()), client: try reader.readVarint())
        }
        let waitingNodes: [NodeID] = try reader.readIDs()
        let sole = try reader.readFlag() ? try writer(&reader) : nil
        var byKey: [[UInt8]: Writer] = [:]
        for _ in 0..<(try reader.readListCount()) {
            let key = Array(try reader.readLengthPrefixed())
            byKey[key] = try writer(&reader)
        }
        self.init(sole: sole, byKey: byKey, waitingNodes: waitingNodes)
    }

    package func append(to bytes: inout [UInt8]) {
        bytes.append(list: waitingNodes) { $0.append(varint: $1.rawValue) }
        bytes.append(sole == nil ? 0 : 1)
        if let sole { bytes.append(varints: sole.node.rawValue, sole.client) }
        bytes.append(list: byKey.ordered { $0.key.lexicographicallyPrecedes($1.key) }) { bytes, entry in
            bytes.append(lengthPrefixed: entry.key)
            bytes.append(varints: entry.value.node.rawValue, entry.value.client)
        }
    }
}

/// Consecutive events of an entry, with the writers of the requests that caused them.
package typealias WrittenEvents = (events: KeyEvents, writers: Writers?)

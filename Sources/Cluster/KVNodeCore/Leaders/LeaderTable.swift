package import KVBase

/// All groups that one node leads, with their terms. docs/formats/peer-call.md
///
///     repeated: varint group · varint term
package struct LeaderClaims: Equatable {
    var terms: [GroupID: Term]

    package init(_ terms: [GroupID: Term] = [:]) { self.terms = terms }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        terms = try ByteReader.decode(payload) { (reader) throws(DecodingError) in
            var terms: [GroupID: Term] = [:]
            while !reader.isAtEnd {
                let group = GroupID(try reader.readVarint(as: UInt32.self))
                terms[group] = try reader.readVarint()
            }
            return terms
        }
    }

    var encoded: [UInt8] {
        var bytes: [UInt8] = []
        for (group, term) in terms.ordered(by: { $0.key < $1.key }) { bytes.append(fields: group, term) }
        return bytes
    }
}

/// The leader of each group, as reported by the connected peers.
///
/// A wrong entry delays a request but never changes its answer, because the receiving node verifies that it really is
/// the leader.
struct LeaderTable {
    struct Entry: Equatable {
        let node: NodeID
        let term: Term
    }

    private var claims: [NodeID: LeaderClaims] = [:]
    /// The claim with the highest term for each group.
    private var entries: [GroupID: Entry] = [:]

    var isEmpty: Bool { entries.isEmpty }

    subscript(group: GroupID) -> Entry? { entries[group] }

    /// Records which groups a node now leads, and returns the groups whose leader or term changed, sorted.
    mutating func replaceClaims(of node: NodeID, with new: LeaderClaims) -> [GroupID] {
        let old = claims[node] ?? LeaderClaims()
        guard old != new else { return [] }
        claims[node] = new.terms.isEmpty ? nil : new
        var changed: [GroupID] = []
        for group in Set(old.terms.keys).union(new.terms.keys).ordered() {
            let rivals = claims.compactMap { node, claims in claims.terms[group].map { Entry(node: node, term: $0) } }
            let best = rivals.max { ($0.term, $0.node) < ($1.term, $1.node) }
            if entries[group] != best { changed.append(group) }
            entries[group] = best
        }
        return changed
    }

    /// Returns a group's leader, according to either this table or the local replica.
    ///
    /// The arguments `known` and `term` give the local replica's view. The table wins if it has a higher term, because
    /// a replica that has left its group no longer hears of new leaders.
    func leader(of group: GroupID, known: NodeID?, term: Term) -> NodeID? {
        guard let entry = entries[group], known == nil || entry.term > term else { return known }
        return entry.node
    }
}

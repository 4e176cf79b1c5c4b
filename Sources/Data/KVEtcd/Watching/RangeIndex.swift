import KVBase

/// Finds the watches whose ranges contain the keys of events.
///
/// Each range is indexed by the common prefix of its keys, so a key needs one lookup for each prefix length in use.
struct RangeIndex {
    /// The watches of one range.
    private final class Group {
        let keys: EtcdKeyRange
        var members: Set<Int> = []
        var matches: [Int] = []

        init(_ keys: EtcdKeyRange) { self.keys = keys }
    }

    private static let prefixBytesMax = 256

    private var groups: [EtcdKeyRange: Group] = [:]
    private var byPrefix: [Int: [HashedBytes: [Group]]] = [:]

    mutating func insert(_ member: Int, _ keys: EtcdKeyRange) {
        if groups[keys] == nil {
            let (group, prefix) = (Group(keys), Self.prefix(of: keys))
            groups[keys] = group
            byPrefix[prefix.bytes.count, default: [:]][prefix, default: []].append(group)
        }
        groups[keys]?.members.insert(member)
    }

    mutating func remove(_ member: Int, _ keys: EtcdKeyRange) {
        guard let group = groups[keys], group.members.remove(member) != nil, group.members.isEmpty else { return }
        let prefix = Self.prefix(of: keys)
        let length = prefix.bytes.count
        groups[keys] = nil
        byPrefix[length]?[prefix]?.removeAll { $0 === group }
        if byPrefix[length]?[prefix]?.isEmpty == true { byPrefix[length]?[prefix] = nil }
        if byPrefix[length]?.isEmpty == true { byPrefix[length] = nil }
    }

    /// The members that match any event, in ascending order, with the positions of their events.
    func matches(in events: [EtcdEvent]) -> [(member: Int, positions: [Int])] {
        var found: [Group] = []
        for (position, event) in events.enumerated() {
            for (length, filed) in byPrefix where length <= event.key.count {
                for group in filed[HashedBytes(bytes: event.key[..<length])] ?? [] where group.keys.contains(event.key)
                {
                    if group.matches.isEmpty { found.append(group) }
                    group.matches.append(position)
                }
            }
        }
        defer { for group in found { group.matches = [] } }
        return found.flatMap { group in group.members.map { ($0, group.matches) } }.ordered { $0.0 < $1.0 }
    }

    private static func prefix(of keys: EtcdKeyRange) -> HashedBytes {
        HashedBytes(bytes: keys.commonPrefix.prefix(prefixBytesMax))
    }
}

import KVBase
package import KVEtcd

/// All keys at one revision of an `EtcdModel`, and the events that led there.
package struct EtcdRevision: Sendable {
    /// A version of a key; a deletion has the version 0.
    struct Version: Hashable {
        let key: [UInt8]
        var place = EtcdPlace(0)
        var value: [UInt8] = []
        var created: Int64 = 0
        var version: Int64 = 0
        var lease: Int64 = 0

        var message: ProtobufFields {
            ProtobufFields().with(1, strings: [key]).with(2, created).with(3, place.revision).with(4, version)
                .with(5, strings: [value]).with(6, lease)
        }

        func isIn(_ range: EtcdKeyRange) -> Bool {
            if range.end.isEmpty { return key == range.key }
            return !key.lexicographicallyPrecedes(range.key)
                && (range.end == [0] || key.lexicographicallyPrecedes(range.end))
        }
    }

    package let number: Int64
    /// In ascending order.
    var keys: [Version] = []
    var events: [(new: Version, old: Version?)] = []

    subscript(key: [UInt8]) -> Version? { keys.first { $0.key == key } }

    func versions(in range: EtcdKeyRange) -> [Version] { keys.filter { $0.isIn(range) } }

    mutating func put(_ put: EtcdPut) {
        let old = self[put.key]
        var new = Version(
            key: put.key,
            place: EtcdPlace(number, UInt32(events.count)),
            value: put.value,
            lease: put.lease
        )
        (new.created, new.version) = (old?.created ?? number, (old?.version ?? 0) + 1)
        if let old, put.keepsValue { new.value = old.value }
        if let old, put.keepsLease { new.lease = old.lease }
        events.append((new, old))
        keys.removeAll { $0.key == put.key }
        keys.insert(new, at: keys.count { $0.key.lexicographicallyPrecedes(put.key) })
    }

    mutating func delete(_ key: [UInt8]) {
        events.append((Version(key: key, place: EtcdPlace(number, UInt32(events.count))), self[key]))
        keys.removeAll { $0.key == key }
    }

    func satisfies(_ comparison: EtcdComparison) -> Bool {
        let found = versions(in: comparison.keys)
        if found.isEmpty, comparison.target == .value { return false }
        let right = comparison.target == .value ? comparison.value.map(Int64.init) : [comparison.number]
        return (found.isEmpty ? [Version(key: [])] : found).allSatisfy { version in
            let left: [Int64] =
                switch comparison.target {
                case .version: [version.version]
                case .createRevision: [version.created]
                case .modRevision: [version.place.revision]
                case .lease: [version.lease]
                case .value: version.value.map(Int64.init)
                }
            return switch comparison.relation {
            case .equal: left == right
            case .notEqual: left != right
            case .less: left.lexicographicallyPrecedes(right)
            case .greater: right.lexicographicallyPrecedes(left)
            }
        }
    }

    /// The `RangeResponse`, made in etcd's steps: fetch, filter, sort and cut.
    func read(_ range: EtcdRange) -> ProtobufFields {
        let all = versions(in: range.keys)
        let limit = range.limit > 0 ? min(Int(range.limit), all.count) : all.count
        let bounds = [range.modRevisionMin, range.modRevisionMax, range.createRevisionMin, range.createRevisionMax]
        var found = range.isCountOnly ? [] : all
        if range.order == .none, bounds == [0, 0, 0, 0] { found = Array(found.prefix(limit + 1)) }
        found.removeAll { $0.place.revision < range.modRevisionMin || $0.created < range.createRevisionMin }
        if range.modRevisionMax != 0 { found.removeAll { $0.place.revision > range.modRevisionMax } }
        if range.createRevisionMax != 0 { found.removeAll { $0.created > range.createRevisionMax } }
        func rank(_ version: Version) -> [Int64] {
            switch range.target {
            case .key: version.key.map(Int64.init)
            case .version: [version.version]
            case .createRevision: [version.created]
            case .modRevision: [version.place.revision]
            case .value: version.value.map(Int64.init)
            }
        }
        let isReversed = range.order == .descending
        found = found.ordered { rank(isReversed ? $1 : $0).lexicographicallyPrecedes(rank(isReversed ? $0 : $1)) }
        let messages = found.prefix(limit).map { range.isKeysOnly ? $0.message.with(5, strings: []) : $0.message }
        return ProtobufFields().with(2, messages).with(3, found.count > limit).with(4, Int64(all.count))
    }

    /// The `Event` messages of this revision that a watch must get.
    package func events(for watch: EtcdWatch) -> [ProtobufFields] {
        events.compactMap { new, _ in
            guard new.isIn(watch.keys), !(new.version == 0 ? watch.omitsDeletions : watch.omitsPuts) else { return nil }
            let event = ProtobufFields().with(1, new.version == 0).with(2, [new.message])
            if new.created == number { return event }
            guard let old = events.first(where: { $0.new.key == new.key })?.old, watch.wantsPrevious else {
                return event
            }
            return event.with(3, [old.message])
        }
    }
}

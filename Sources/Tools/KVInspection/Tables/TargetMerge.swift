import KVStorage

/// Merges the keys of several tablets in order; entries of one tablet never hide those of another.
struct TargetMerge {
    private var sources: [(target: SSTableTarget, merge: SSTableMerge, next: MergedKey)] = []

    init(_ targets: [SSTableTarget], from lower: [UInt8]?, to upper: [UInt8]?) {
        for target in targets {
            var merge = SSTableMerge(target.inspectors, from: lower, to: upper)
            if let next = merge.next() { sources.append((target, merge, next)) }
        }
    }

    /// The next key with its tablet; nil at the end.
    mutating func next() -> (SSTableTarget, MergedKey)? {
        let least = sources.indices.min { sources[$0].next.key.lexicographicallyPrecedes(sources[$1].next.key) }
        guard let least else { return nil }
        let found = (sources[least].target, sources[least].next)
        if let next = sources[least].merge.next() { sources[least].next = next } else { sources.remove(at: least) }
        return found
    }
}

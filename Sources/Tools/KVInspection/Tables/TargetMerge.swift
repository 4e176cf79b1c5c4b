import KVStorage

/// The keys of several tablets in one order; each tablet has the word over its own.
struct TargetMerge {
    private var sources: [(target: SSTableTarget, merge: SSTableMerge, next: MergedKey)] = []

    init(_ targets: [SSTableTarget], from lower: [UInt8]?, to upper: [UInt8]?) {
        for target in targets {
            var merge = SSTableMerge(target.inspectors, from: lower, to: upper)
            if let next = merge.next() { sources.append((target, merge, next)) }
        }
    }

    /// The next key, and whose it is; nil at the end.
    mutating func next() -> (SSTableTarget, MergedKey)? {
        let least = sources.indices.min { sources[$0].next.key.lexicographicallyPrecedes(sources[$1].next.key) }
        guard let least else { return nil }
        let found = (sources[least].target, sources[least].next)
        if let next = sources[least].merge.next() { sources[least].next = next } else { sources.remove(at: least) }
        return found
    }
}

import KVBase

/// Finds the keys from which a blocked client may pop, if its keys are in several groups.
///
/// The groups are read at different moments, so a transaction may fill two keys after the first was found empty. A key
/// is therefore chosen only if every key before it was empty *after* that key was found to have an element.
struct KeyChoice {
    /// The positions of the keys that have elements, in ascending order.
    private(set) var found: [Int] = []
    /// The positions of the keys whose elements must be counted next; empty once `found` is final.
    private(set) var keysToCount: [Int]

    init(keyCount: Int) { keysToCount = Array(0..<keyCount) }

    /// Starts with a key that is known to have an element.
    init(finding position: Int) { (found, keysToCount) = ([position], Array(0..<position)) }

    /// The next state, given which of `keysToCount` have elements.
    func after(finding hasElements: [Bool]) -> KeyChoice {
        let new = zip(keysToCount, hasElements).filter(\.1).map(\.0)
        var next = self
        next.found = (found + new).ordered()
        next.keysToCount = zip(keysToCount, hasElements).filter { !$1 && $0 < new.last ?? 0 }.map(\.0)
        return next
    }
}

/// Chooses the sequences to check for cold keys, because a check costs an allocation and a lookup for each key.
struct ColdKeySampling {
    /// How many sequences in a row are checked after a cold key, and at the start of a term.
    private static let checkedCount = 256
    /// Afterwards, one sequence in this many is checked; a prime rarely matches the number of connections.
    private static let interval = 17

    private var countSinceColdKey = 0

    /// Counts a sequence, and returns whether to check it.
    mutating func checksNext() -> Bool {
        countSinceColdKey += 1
        return countSinceColdKey <= Self.checkedCount || countSinceColdKey.isMultiple(of: Self.interval)
    }

    mutating func noteColdKey() { countSinceColdKey = 0 }
}

extension Array {
    /// Finds the index of the first element that satisfies `isReached`, or `count` if none does.
    ///
    /// This is a binary search, so all later elements must satisfy `isReached` too.
    package func partitionPoint(_ isReached: (Element) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if isReached(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}

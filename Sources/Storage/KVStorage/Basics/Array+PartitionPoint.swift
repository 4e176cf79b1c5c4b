extension Array {
    /// The first position whose element satisfies `isReached`, as all later elements must; `count` if there is none.
    func partitionPoint(_ isReached: (Element) -> Bool) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if isReached(self[middle]) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}

// Sorting functions that compile quickly.
//
// The optimizer makes a copy of the standard library's sort for each call of `sorted()`, and these copies can make up a
// quarter of a module's code. All calls of `ordered()` share one copy, at the cost of an indirect call for each
// comparison. Use `sorted()` only on a hot path that sorts many elements.

extension Sequence {
    /// Returns the same elements as `sorted(by:)`: equal elements keep their order.
    package func ordered(by precedes: (Element, Element) -> Bool) -> [Element] {
        var elements = Array(self)
        guard elements.count > 1 else { return elements }
        elements.withUnsafeMutableBufferPointer { buffer in
            // SAFETY: both closures receive only valid indices, and neither escapes.
            let all = buffer
            sortPositions(count: all.count, by: { precedes(all[$0], all[$1]) }, swap: { all.swapAt($0, $1) })
        }
        return elements
    }

    package func ordered() -> [Element] where Element: Comparable { ordered(by: <) }
}

/// Sorts the positions of the elements, and then moves each element to its sorted position.
///
/// The attributes below prevent the optimizer from copying this function into other modules.
@inline(never) @export(interface)
func sortPositions(count: Int, by precedes: (Int, Int) -> Bool, swap: (Int, Int) -> Void) {
    withUnsafeTemporaryAllocation(of: Int.self, capacity: count) { buffer in
        // `sources[place]` is the position of the element that belongs at `place`.
        var sources = buffer
        _ = sources.initialize(from: 0..<count)
        sources.sort(by: precedes)
        for start in 0..<count {
            var place = start
            while sources[place] != start {
                swap(place, sources[place])
                place = exchange(&sources[place], with: place)
            }
            sources[place] = place
        }
    }
}

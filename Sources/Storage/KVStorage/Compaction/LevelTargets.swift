/// The target size of each level, derived from the size of the last level (dynamic level sizing).
///
/// The last level thus always holds about 90 % of the data.
struct LevelTargets: Equatable {
    /// The level into which level 0 is compacted; the levels in between are empty.
    let baseLevel: Int
    /// The target size of each level in bytes; 0 for the levels above `baseLevel`.
    let targets: [UInt64]

    /// - Parameters:
    /// - sizes: the bytes in each level.
    /// - base: the greatest size of the base level.
    /// - multiplier: how many times larger each level is than the one above.
    init(sizes: [UInt64], base: UInt64, multiplier: UInt64) {
        let last = sizes.count - 1
        var targets = [UInt64](repeating: 0, count: sizes.count)
        targets[last] = max(sizes.max() ?? 0, base)
        var level = last
        while level > 1, targets[level] > base {
            targets[level - 1] = max(targets[level] / multiplier, 1)
            level -= 1
        }
        // Never skip a non-empty level, or newer data from level 0 would end up below older data.
        if let firstUsed = sizes.indices.dropFirst().first(where: { sizes[$0] > 0 }), firstUsed < level {
            for missing in stride(from: level - 1, through: firstUsed, by: -1) {
                targets[missing] = max(targets[missing + 1] / multiplier, 1)
            }
            level = firstUsed
        }
        baseLevel = level
        self.targets = targets
    }
}

import Foundation

/// Scales the number of seeds and cases that the storage tests try.
///
/// `KV_EFFORT=10 make test M=KVStorage` runs up to ten times as many as usual.
package enum Effort {
    package static let factor = max(1, ProcessInfo.processInfo.environment["KV_EFFORT"].flatMap { Int($0) } ?? 1)

    /// The step between tested cases: `usual` divided by `KV_EFFORT`, but at least 1.
    package static func step(_ usual: Int) -> Int { max(1, usual / factor) }

    /// The seeds to run; their count is `usual` times `KV_EFFORT`.
    package static func seeds(_ usual: UInt64) -> ClosedRange<UInt64> { 1...(usual * UInt64(factor)) }
}

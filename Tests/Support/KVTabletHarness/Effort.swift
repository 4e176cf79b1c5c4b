import Foundation

/// How much of a sweep runs.
///
/// `KV_EFFORT=10 make test M=KVStorage` runs up to ten times the usual share.
package enum Effort {
    package static let factor = max(1, ProcessInfo.processInfo.environment["KV_EFFORT"].flatMap { Int($0) } ?? 1)

    /// The stride of a sweep: `usual` by default, and smaller with more effort.
    package static func step(_ usual: Int) -> Int { max(1, usual / factor) }

    /// The seeds to run: `usual` by default, and more with more effort.
    package static func seeds(_ usual: UInt64) -> ClosedRange<UInt64> { 1...(usual * UInt64(factor)) }
}

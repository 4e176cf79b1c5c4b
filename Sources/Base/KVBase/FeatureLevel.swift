/// The feature levels on which requests depend. docs/formats/versions.md
package enum FeatureLevel {
    /// Hashes, lists, sets, sorted sets and bit commands.
    package static let collections: UInt8 = 4
    /// Multi-slot requests, programs, blocking commands, streams, numbered databases and Pub/Sub messages.
    package static let applications: UInt8 = 5
    /// The history of changes.
    package static let changes: UInt8 = 6
    /// Atomic writes that are logged in parts.
    package static let largeWrites: UInt8 = 7
}

import Synchronization

/// Counts the long strings that this process has received from clients, or sent to them, in parts.
package final class TransferCounters: Sendable {
    package struct Counts: Sendable {
        package internal(set) var uploads: UInt64 = 0
        /// The uploads that a node refused or could not store; a client that disconnects does not count.
        package internal(set) var failedUploads: UInt64 = 0
        package internal(set) var uploadedBytes: UInt64 = 0
        /// The zeros among `uploadedBytes` that were not logged.
        package internal(set) var skippedBytes: UInt64 = 0
        package internal(set) var downloads: UInt64 = 0
        package internal(set) var downloadedBytes: UInt64 = 0
    }

    package static let process = TransferCounters()

    private let state = Mutex(Counts())

    package var counts: Counts { state.withLock { $0 } }

    func add(_ amount: Int = 1, to counter: any WritableKeyPath<Counts, UInt64> & Sendable) {
        state.withLock { $0[keyPath: counter] += UInt64(amount) }
    }
}

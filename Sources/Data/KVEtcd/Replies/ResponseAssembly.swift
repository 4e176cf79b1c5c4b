/// Plans the reads of one long response, and yields its message in pieces.
///
/// gRPC sends a message's length first, so a first pass of reads measures the message before any piece is taken.
package protocol ResponseAssembly: Sendable {
    /// The next read; ask for it only if no piece is ready.
    var nextStep: EtcdStep? { get }
    /// The keyspace's revision at the first read.
    var revision: Int64 { get }
    /// The oldest revision that later reads need.
    var oldestNeeded: Int64? { get }
    var isMeasured: Bool { get }
    /// The measured bytes that have not been taken.
    var bytesLeft: Int { get }
    /// The memory that is held between reads.
    var keptBytes: Int { get }

    /// Takes the answer to `nextStep`; `roomBytes` is the unused memory of all responses.
    mutating func add(_ result: EtcdResult, _ counts: inout PageCounts, roomBytes: Int) throws
    /// Makes `nextStep` ask for less, because its answer was too large; returns false if it cannot.
    mutating func shrinkNextStep() -> Bool
    /// Takes the next piece of the message; nil if another read must come first.
    mutating func takePiece() -> [UInt8]?
}

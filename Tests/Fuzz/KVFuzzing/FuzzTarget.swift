/// A decoder of untrusted bytes, which must never trap.
///
/// `scripts/fuzz` feeds it inputs from libFuzzer, and `FuzzTests` feeds it the seeds and `Tests/Fuzz/corpus`.
package struct FuzzTarget: Sendable {
    /// The target's name on the command line, which also names its corpus folder.
    package let name: String
    /// Valid or nearly valid inputs from which the fuzzer starts.
    package let seeds: @Sendable () -> [[UInt8]]
    /// Reads one input.
    package let run: @Sendable (UnsafeRawBufferPointer) -> Void

    package static let all: [FuzzTarget] =
        StorageTargets.all + LogTargets.all + RecordTargets.all + NetworkTargets.all + HTTPTargets.all
        + SessionTargets.all + ScriptTargets.all + CallTargets.all + RedisFormatTargets.all + CollectionTargets.all
        + ExecutorTargets.all + ChangeFeedTargets.all + HistoryTargets.all + RoundTargets.all + KeyspaceTargets.all
        + ACLTargets.all + ConsoleTargets.all + SetupTargets.all + ObjectStoreTargets.all + EtcdListenerTargets.all
        + ArchiveTargets.all + EvictionTargets.all + ClusterStateTargets.all + UsageTargets.all + JSONTargets.all
        + StringTargets.all

    package static func named(_ name: String) -> FuzzTarget? { all.first { $0.name == name } }
}

/// Keeps the optimizer from removing the code that computed `value`.
@inline(never)
func consume<T>(_ value: T) {}

/// Traps if an invariant does not hold.
func require(_ condition: Bool, _ what: @autoclosure () -> String) {
    if !condition { preconditionFailure(what()) }
}

/// Splits an input into numbers and byte strings, without reading past its end.
struct FuzzInput {
    private var rest: UnsafeRawBufferPointer.SubSequence

    init(_ bytes: UnsafeRawBufferPointer) { rest = bytes[...] }

    var isAtEnd: Bool { rest.isEmpty }

    /// The next byte; 0 past the end.
    mutating func byte() -> UInt8 { rest.popFirst() ?? 0 }

    /// Two bytes, little-endian.
    mutating func number() -> Int { Int(byte()) | Int(byte()) << 8 }

    /// A length-prefixed byte string, truncated at the end of the input.
    mutating func piece() -> [UInt8] { take(number()) }

    mutating func remainder() -> [UInt8] { take(rest.count) }

    private mutating func take(_ count: Int) -> [UInt8] {
        defer { rest = rest.dropFirst(count) }
        return Array(rest.prefix(count))
    }
}

extension [UInt8] {
    /// Appends a length-prefixed byte string, which `FuzzInput.piece` can read back.
    mutating func append(piece: [UInt8]) {
        append(UInt8(truncatingIfNeeded: piece.count))
        append(UInt8(truncatingIfNeeded: piece.count >> 8))
        append(contentsOf: piece)
    }
}

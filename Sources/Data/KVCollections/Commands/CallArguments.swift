import KVBase
import KVRequests

/// The arguments of a command, after its name.
///
/// The subscript returns slices of a copy, which may outlive the request. The commands of a series reuse the memory of
/// that copy, unless a slice of it is still in use.
///
/// SAFETY: `view` returns the request's own bytes; the caller keeps those alive and unchanged while the command runs.
struct CallArguments: RandomAccessCollection {
    private var encoded = BytesView.empty
    /// Starts with the bytes of `encoded`.
    private var copy: [UInt8] = []
    /// Starts with the range of each argument in `encoded`.
    private var ranges: [Range<Int>] = []

    var startIndex: Int { 0 }
    private(set) var endIndex = 0

    subscript(index: Int) -> Bytes { copy[range(index)] }

    @inline(__always)
    func view(_ index: Int) -> BytesView { CellReader(encoded).view(range(index)) }

    @inline(__always)
    private func range(_ index: Int) -> Range<Int> {
        precondition(index < endIndex, "an argument that the command does not have")
        return ranges[index]
    }

    /// Replaces the arguments with those in `encoded`, each of which has its length before it.
    mutating func read(_ encoded: BytesView) throws {
        self.encoded = encoded
        if copy.count < encoded.count {
            copy = Array(encoded)
        } else {
            copy.withUnsafeMutableBytes { $0.copyMemory(from: encoded) }
        }
        if ranges.isEmpty { ranges.reserveCapacity(8) }
        var (reader, count) = (CellReader(encoded), 0)
        while !reader.isAtEnd {
            let range = try reader.readField()
            if count < ranges.count { ranges[count] = range } else { ranges.append(range) }
            count &+= 1
        }
        endIndex = count
    }
}

/// The bytes of a snapshot file, which may be larger than memory.
package struct SnapshotFile: Sendable {
    /// Returns fewer bytes than requested only at the end of the file.
    package typealias Read = @Sendable (_ offset: Int, _ count: Int) throws -> [UInt8]

    package let size: Int
    private let read: Read

    package init(size: Int, read: @escaping Read) { (self.size, self.read) = (size, read) }

    package init(_ bytes: [UInt8]) { self.init(size: bytes.count) { Array(bytes[$0..<$0 + $1]) } }

    /// Reads `count` bytes, or fewer if `size` is reached.
    func bytes(at offset: Int, count: Int) throws -> [UInt8] {
        let count = min(count, size - offset)
        guard count > 0 else { return [] }
        let bytes = try read(offset, count)
        guard bytes.count == count else { throw EtcdSnapshotError.changed }
        return bytes
    }
}

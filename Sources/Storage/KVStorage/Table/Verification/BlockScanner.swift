import KVBase
import KVEnvironment
import KVLog

/// Finds a table's blocks without its index, by scanning for plausible headers with matching checksums.
///
/// After a valid block, the scan continues at its end. Otherwise, it tries every offset.
struct BlockScanner {
    private let file: any File
    private let uid: UInt64
    /// The offset at which the scan stops.
    private let end: UInt64
    private var offset = UInt64(SSTableFormat.headerSize)
    private var window: [UInt8] = []
    private var windowStart: UInt64 = 0

    /// How many more bytes may be checksummed without finding a valid block.
    ///
    /// This bounds the scan's time, because a value may contain many byte patterns that look like block headers.
    private var patience: UInt64

    private static let windowBytes = 1 << 20

    init(file: any File, uid: UInt64, size: UInt64) {
        self.file = file
        self.uid = uid
        end = size - UInt64(SSTableFormat.footerSize)
        patience = 16 * size + 256 << 20
    }

    /// Returns the next valid block.
    ///
    /// Returns nil at the end of the file, after an I/O error, or once too many bytes have failed their checksums.
    mutating func next() -> (InspectedBlock.Kind, BlockHandle)? {
        while patience > 0, offset + UInt64(SSTableFormat.blockHeaderSize) <= end {
            if let header = bytes(at: offset, SSTableFormat.blockHeaderSize), let found = block(header) {
                offset += UInt64(found.1.length)
                return found
            }
            offset += 1
        }
        return nil
    }

    private mutating func block(_ header: [UInt8]) -> (InspectedBlock.Kind, BlockHandle)? {
        guard let kind = InspectedBlock.Kind(rawValue: header[0]), header[1] <= SSTableFormat.Codec.zstd,
            header[2] == 0, header[3] == 0
        else { return nil }
        let length = UInt64(header.number(UInt32.self, at: 4)) + UInt64(SSTableFormat.blockHeaderSize)
        guard length <= end - offset, length <= UInt64(UInt32.max), let all = bytes(at: offset, Int(length)) else {
            return nil
        }
        guard SSTableChecksum.ofBlock(uid: uid, offset: offset, stored: all) == header.number(UInt32.self, at: 12)
        else {
            patience -= min(patience, length)
            return nil
        }
        return (kind, BlockHandle(offset: offset, length: UInt32(length)))
    }

    private mutating func bytes(at fileOffset: UInt64, _ count: Int) -> [UInt8]? {
        if fileOffset < windowStart || fileOffset + UInt64(count) > windowStart + UInt64(window.count) {
            var fresh = [UInt8](repeating: 0, count: max(Self.windowBytes, count))
            var done = 0
            // Treat unreadable bytes as containing no block.
            fresh.withUnsafeMutableBytes { try? file.fill($0, at: fileOffset, count: &done) }
            fresh.removeLast(fresh.count - done)
            window = fresh
            windowStart = fileOffset
        }
        let from = Int(fileOffset - windowStart)
        guard from + count <= window.count else { return nil }
        return Array(window[from..<(from + count)])
    }
}

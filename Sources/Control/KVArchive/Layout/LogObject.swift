import CLibZstd
package import KVBackup
import KVBase

/// The log entries that one node ships in one round, as compressed pages.
package struct LogObject: Sendable {
    /// Consecutive entries of one group.
    package struct Page: Sendable {
        let group: UInt32
        private let size: Int
        let compressed: [UInt8]

        /// A page holds one entry more than its reader asked for, at most.
        private static let sizeMax = 2 * Limits.entryBytesMax

        /// Compresses the payload of a `raftEntries` record.
        init(_ bytes: [UInt8], of group: UInt32) throws(BackupError) {
            var output = [UInt8](repeating: 0, count: ZSTD_compressBound(bytes.count))
            let capacity = output.count
            let count = ZSTD_compress(&output, capacity, bytes, bytes.count, ArchiveFormat.logCompressionLevel)
            guard ZSTD_isError(count) == 0 else { throw BackupError(.file, "cannot compress the log: out of memory") }
            (self.group, size, compressed) = (group, bytes.count, Array(output[..<count]))
        }

        fileprivate init(_ reader: inout ByteReader) throws(DecodingError) {
            group = try reader.readLittleEndian()
            let stated = try reader.readVarint()
            guard (1...UInt64(Self.sizeMax)).contains(stated) else {
                throw .invalid(offset: reader.offset, what: "a page of \(stated) bytes")
            }
            (size, compressed) = (Int(stated), Array(try reader.readLengthPrefixed()))
        }

        fileprivate func append(to bytes: inout [UInt8]) {
            bytes.append(littleEndian: group)
            bytes.append(varint: UInt64(size))
            bytes.append(lengthPrefixed: compressed)
        }

        /// The payload of a `raftEntries` record.
        package func bytes() throws(BackupError) -> [UInt8] {
            var output = [UInt8](repeating: 0, count: size)
            guard ZSTD_decompress(&output, size, compressed, compressed.count) == size else {
                throw BackupError(.damage, "a page of the log of group \(group) cannot be decompressed")
            }
            return output
        }
    }

    /// Each group's pages are in log order.
    package var pages: [Page] = []

    init() {}

    package init(decoding bytes: [UInt8], _ name: String) throws(BackupError) {
        guard bytes.starts(with: ArchiveFormat.logMagic) || bytes.starts(with: ArchiveFormat.formerLogMagic) else {
            throw BackupError(.usage, "\(name) has an unknown format: use the kvctl of the nodes' release")
        }
        do throws(DecodingError) {
            pages = try bytes.withUnsafeBufferPointer { (buffer) throws(DecodingError) in
                var reader = ByteReader(UnsafeRawBufferPointer(buffer), at: ArchiveFormat.logMagic.count)
                var pages: [Page] = []
                while !reader.isAtEnd { pages.append(try Page(&reader)) }
                return pages
            }
        } catch { throw BackupError(.damage, "\(name) cannot be decoded: \(error)") }
    }

    package var encoded: [UInt8] {
        var bytes = ArchiveFormat.logMagic
        for page in pages { page.append(to: &bytes) }
        return bytes
    }
}

package import KVEnvironment
import KVLog

/// Verifies a table's checksums without decoding its entries.
package enum SSTableCheck {
    /// Whether this file name is the name of an SSTable; a value file is one too.
    package static func isTable(_ name: String) -> Bool { SSTableFormat.isTable(name) }

    package static func isValueFile(_ name: String) -> Bool { name.hasSuffix(SSTableFormat.valueFileSuffix) }

    /// Reads a table's random 64-bit id; two files with the same id are the same table.
    ///
    /// Call it on a worker.
    /// - Throws: `corruption` if the header is damaged, `file` if it cannot be read.
    package static func uid(_ fileSystem: any FileSystem, _ path: String) throws(StorageError) -> UInt64 {
        let file: any File
        do throws(FileError) { file = try fileSystem.open(path, .read) } catch { throw .file(error) }
        defer { file.close() }
        let header = try SSTableFooter.read(file, 0, SSTableFormat.headerSize)
        let uid = header.number(UInt64.self, at: 16)
        try SSTableFooter.checkHeader(file, uid: uid)
        return uid
    }

    /// Verifies the header, every block and the footer.
    ///
    /// Call it on a worker.
    /// - Throws: `corruption` if a checksum fails, `file` if the table cannot be read.
    package static func run(_ fileSystem: any FileSystem, _ path: String) throws(StorageError) {
        let file: any File
        let size: UInt64
        do throws(FileError) {
            file = try fileSystem.open(path, .read)
            size = try file.size()
        } catch { throw .file(error) }
        defer { file.close() }
        let footer = try SSTableFooter(file, size: size)
        try SSTableFooter.checkHeader(file, uid: footer.uid, version: footer.version)
        let end = size - UInt64(SSTableFormat.footerSize)
        var offset = UInt64(SSTableFormat.headerSize)
        while offset < end {
            func corrupt(_ what: String) -> StorageError {
                .corruption(file: path, offset: offset, length: end - offset, what: what)
            }
            let headerBytes = UInt64(SSTableFormat.blockHeaderSize)
            guard headerBytes <= end - offset else { throw corrupt("\(end - offset) extra bytes after the last block") }
            let header = try SSTableFooter.read(file, offset, SSTableFormat.blockHeaderSize)
            let stored = UInt64(header.number(UInt32.self, at: 4))
            guard stored <= end - offset - headerBytes else { throw corrupt("a block longer than the table") }
            let payload = try SSTableFooter.read(file, offset + headerBytes, Int(stored))
            let found = header.withView { header in
                payload.withView {
                    SSTableChecksum.ofBlock(uid: footer.uid, offset: offset, header: header, payload: $0)
                }
            }
            guard found == header.number(UInt32.self, at: 12) else { throw corrupt("block checksum") }
            offset += headerBytes + stored
        }
    }
}

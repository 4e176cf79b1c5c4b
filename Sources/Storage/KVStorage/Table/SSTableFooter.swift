import KVBase
import KVEnvironment
import KVLog

/// The last 64 bytes of a table.
struct SSTableFooter {
    let meta: BlockHandle
    let index: BlockHandle
    let filter: BlockHandle
    let uid: UInt64
    let version: UInt32
    let blockCount: UInt32

    init(_ file: any File, size: UInt64) throws(StorageError) {
        guard size >= UInt64(SSTableFormat.headerSize + SSTableFormat.footerSize) else {
            throw .corruption(file: file.path, length: size, what: "too short for a table")
        }
        let offset = size - UInt64(SSTableFormat.footerSize)
        let bytes = try Self.read(file, offset, SSTableFormat.footerSize)
        func require(_ holds: Bool, at field: Int, _ what: @autoclosure () -> String) throws(StorageError) {
            guard !holds else { return }
            let what = "footer: \(DecodingError.invalid(offset: field, what: what()))"
            throw .corruption(file: file.path, offset: offset, length: UInt64(SSTableFormat.footerSize), what: what)
        }
        func handle(at field: Int) -> BlockHandle {
            BlockHandle(offset: bytes.number(UInt64.self, at: field), length: bytes.number(UInt32.self, at: field + 8))
        }
        (meta, index, filter) = (handle(at: 0), handle(at: 12), handle(at: 24))
        uid = bytes.number(UInt64.self, at: 36)
        let version = bytes.number(UInt32.self, at: 44)
        self.version = version
        blockCount = bytes.number(UInt32.self, at: 48)
        let magic = bytes.number(UInt64.self, at: 56)
        try require(magic == SSTableFormat.footerMagic, at: 56, "footer magic \(hexadecimal(magic))")
        try require(bytes.number(UInt32.self, at: 52) == SSTableChecksum.ofFooter(bytes), at: 52, "footer checksum")
        try require(SSTableFormat.versions.contains(UInt16(clamping: version)), at: 44, "format version \(version)")
        try require([meta, index, filter].allSatisfy { $0.isInside(offset) }, at: 0, "a block outside the file")
    }

    /// Validates the table's 32-byte header; `version` is that of the footer, if it has been read.
    static func checkHeader(_ file: any File, uid: UInt64, version: UInt32? = nil) throws(StorageError) {
        let bytes = try read(file, 0, SSTableFormat.headerSize)
        let stored = bytes.number(UInt16.self, at: 8)
        guard bytes.number(UInt64.self, at: 0) == SSTableFormat.headerMagic,
            SSTableFormat.versions.contains(stored), version ?? UInt32(stored) == UInt32(stored),
            bytes.number(UInt32.self, at: 12) == SSTableChecksum.ofHeader(bytes),
            bytes.number(UInt64.self, at: 16) == uid
        else {
            throw .corruption(
                file: file.path,
                length: UInt64(SSTableFormat.headerSize),
                what: "header does not match the footer"
            )
        }
    }

    static func read(_ file: any File, _ offset: UInt64, _ count: Int) throws(StorageError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        try bytes.withUnsafeMutableBufferPointer { (buffer) throws(StorageError) in
            try file.readWhole(into: UnsafeMutableRawBufferPointer(buffer), at: offset)
        }
        return bytes
    }
}

import KVEnvironment
import Synchronization

/// The metadata of a table or a value file and, while it is open, its reader.
///
/// Versions, jobs and cursors hold references to it. When an obsolete table loses its last reference, a background job
/// removes the file.
final class SSTableFile: Sendable {
    let metadata: SSTableMetadata
    let path: String
    let expiries = Mutex(TableExpiries())
    private let environment: SSTableEnvironment
    private let slot = ReaderSlot()
    private let obsolete = Atomic<Bool>(false)

    init(_ metadata: SSTableMetadata, _ environment: SSTableEnvironment) {
        self.metadata = metadata
        self.environment = environment
        path = environment.directory + "/" + metadata.name
        environment.tableCache.links.add(metadata.uid)
        environment.tableCache.expect(indexBytes: metadata.estimatedIndexBytes)
    }

    deinit {
        environment.tableCache.remove(slot)
        environment.tableCache.links.remove(metadata.uid)
        environment.tableCache.expect(indexBytes: -metadata.estimatedIndexBytes)
        if obsolete.load(ordering: .acquiring) { environment.obsolete.add(metadata) }
    }

    /// Whether another tablet of this node uses the same table.
    var isShared: Bool { environment.tableCache.links.count(of: metadata.uid) > 1 }

    /// Lets the file be removed once nobody reads it.
    func markObsolete() { obsolete.store(true, ordering: .releasing) }

    /// Returns the table's reader, and opens the table if necessary.
    ///
    /// With `memoryOnly`, it returns nil instead of opening the table.
    @inline(__always)
    func open(memoryOnly: Bool = false) throws(StorageError) -> SSTableReader? {
        if let present = slot.use() { return present }
        return memoryOnly ? nil : try openNow()
    }

    /// The reader, opened if need be.
    func openReader() throws(StorageError) -> SSTableReader {
        if let present = slot.use() { return present }
        return try openNow()
    }

    @export(interface)
    private func openNow() throws(StorageError) -> SSTableReader {
        let file: any File
        do throws(FileError) { file = try environment.fileSystem.open(path, .read) } catch {
            throw failure(error)
        }
        let opened = try SSTableReader(
            file,
            uid: metadata.uid,
            cache: environment.blockCache,
            scratches: environment.scratches
        )
        try check(size: opened.size)
        let kept = slot.keep(opened)
        if kept === opened { environment.tableCache.opened(slot, bytes: kept.memoryBytes) }
        return kept
    }

    /// Reports a missing file as damage, because the manifest lists it.
    func failure(_ error: FileError) -> StorageError {
        error.reason == .notFound
            ? .corruption(file: path, length: metadata.size, what: "the file is missing") : .file(error)
    }

    func check(size: UInt64) throws(StorageError) {
        guard size != metadata.size else { return }
        throw .corruption(file: path, length: size, what: "\(size) bytes, the manifest says \(metadata.size)")
    }
}

/// The resources that the tables of one tablet share.
final class SSTableEnvironment: Sendable {
    let fileSystem: any FileSystem
    let directory: String
    let blockCache: BlockCache
    let tableCache: SSTableCache
    let scratches: ReadScratchPool
    let obsolete = ObsoleteFiles()

    init(
        fileSystem: any FileSystem,
        directory: String,
        blockCache: BlockCache,
        tableCache: SSTableCache,
        scratches: ReadScratchPool
    ) {
        self.fileSystem = fileSystem
        self.directory = directory
        self.blockCache = blockCache
        self.tableCache = tableCache
        self.scratches = scratches
    }
}

/// The table files that nobody reads any more and that may be removed.
final class ObsoleteFiles: Sendable {
    private let files = Mutex<[(name: String, uid: UInt64)]>([])

    func add(_ metadata: SSTableMetadata) { files.withLock { $0.append((metadata.name, metadata.uid)) } }

    var hasAny: Bool { files.withLock { !$0.isEmpty } }

    func takeAll() -> [(name: String, uid: UInt64)] {
        files.withLock { exchange(&$0, with: []) }
    }
}

package import KVEnvironment

/// A file system that records its reads and writes in a `DiskActivity`.
package struct WatchedFileSystem: FileSystem {
    private let base: any FileSystem
    private let activity: DiskActivity

    package init(_ base: any FileSystem, _ activity: DiskActivity) { (self.base, self.activity) = (base, activity) }

    package func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        let file = try mode == .read ? activity.reading(base.open(path, mode)) : activity.writing(base.open(path, mode))
        return WatchedFile(file, activity)
    }

    package func createDirectory(_ path: String) throws(FileError) { try activity.writing(base.createDirectory(path)) }
    package func synchronizeDirectory(_ path: String) throws(FileError) {
        try activity.syncing(base.synchronizeDirectory(path))
    }
    package func remove(_ path: String) throws(FileError) { try activity.writing(base.remove(path)) }
    package func removeTree(_ path: String) throws(FileError) { try activity.writing(base.removeTree(path)) }
    package func list(_ path: String) throws(FileError) -> [String] { try activity.writing(base.list(path)) }
    package func size(_ path: String) throws(FileError) -> UInt64 { try activity.writing(base.size(path)) }
    package func lock(_ path: String) throws(FileError) -> any FileLock { try base.lock(path) }
    package func space(_ path: String) throws(FileError) -> DiskSpace { try activity.writing(base.space(path)) }
    package func exists(_ path: String) -> Bool { activity.writes.during(base.exists(path)) }
    package func rename(_ from: String, to: String) throws(FileError) {
        try activity.writing(base.rename(from, to: to))
    }
    package func link(_ from: String, to: String) throws(FileError) { try activity.writing(base.link(from, to: to)) }
}

private final class WatchedFile: File {
    private let base: any File
    private let activity: DiskActivity

    init(_ base: any File, _ activity: DiskActivity) { (self.base, self.activity) = (base, activity) }

    var path: String { base.path }

    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(FileError) -> Int {
        try activity.reading(base.read(into: buffer, at: offset))
    }
    func readIfCached(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) -> Bool {
        base.readIfCached(into: buffer, at: offset)
    }
    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(FileError) {
        try activity.writing(base.write(bytes, at: offset))
    }
    func synchronize() throws(FileError) { try activity.syncing(base.synchronize()) }
    func size() throws(FileError) -> UInt64 { try activity.reading(base.size()) }
    func truncate(to size: UInt64) throws(FileError) { try activity.writing(base.truncate(to: size)) }
    func reserve(_ bytes: UInt64) throws(FileError) { try activity.writing(base.reserve(bytes)) }
    func bypassCache() { base.bypassCache() }
    func useCache() { base.useCache() }
    func close() { activity.writes.during(base.close()) }

    func startWriteback(_ range: Range<UInt64>) { activity.writes.during(base.startWriteback(range)) }
}

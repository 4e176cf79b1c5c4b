import KVBase
import KVEnvironment
import Synchronization

/// The file with a standby node's record; see docs/formats/standby.md.
///
/// A full disk must not keep a node from recording a doubt, because replicas may be waiting to free some space. So the
/// node then only renames the file, which keeps the last stored recovery point.
final class StandbyFile: Sendable {
    private static let doubtfulSuffix = ".doubtful"

    let path: String
    private let directory: String
    private let fileSystem: any FileSystem
    private let stored = Mutex<StandbyRecord?>(nil)

    init(in directory: String, _ fileSystem: any FileSystem) {
        (self.directory, self.fileSystem, path) = (directory, fileSystem, directory + "/" + StandbyFormat.fileName)
    }

    private var doubtfulPath: String { path + Self.doubtfulSuffix }

    /// The record that the file is known to hold, under either name.
    var record: StandbyRecord? { stored.withLock { $0 } }

    /// Returns nil if the node has no record of this cluster.
    func read(of cluster: ClusterID) throws -> StandbyRecord? {
        guard let found = [path, doubtfulPath].first(where: fileSystem.exists) else { return nil }
        var record = try StandbyRecord(decoding: fileSystem.readAll(found))
        guard record.cluster == cluster else { return nil }
        stored.withLock { [record] in $0 = record }
        if found == doubtfulPath { record.doubt = "a standby node could not write its record before it restarted" }
        return record
    }

    /// Stores the record, or at least the fact that it has a doubt.
    func write(_ record: StandbyRecord) throws(FileError) {
        do {
            try fileSystem.replace(path, with: record.encoded)
        } catch {
            guard record.doubt != nil else { throw error }
            // The old file must not bring back a point that the node has withdrawn.
            if record.point == nil { try forget() } else { try markDoubtful() }
            return try fileSystem.synchronizeDirectory(directory)
        }
        stored.withLock { $0 = record }
        // The file under the usual name is read first, so a failure here does no harm.
        if fileSystem.exists(doubtfulPath) { try? fileSystem.remove(doubtfulPath) }
    }

    private func markDoubtful() throws(FileError) {
        do {
            if fileSystem.exists(path) { try fileSystem.rename(path, to: doubtfulPath) }
        } catch  where error.reason == .noSpace {
            try forget()
        }
    }

    /// A missing file records a doubt too, but has no point.
    private func forget() throws(FileError) {
        stored.withLock { $0 = nil }
        for name in [doubtfulPath, path] where fileSystem.exists(name) { try fileSystem.remove(name) }
    }
}

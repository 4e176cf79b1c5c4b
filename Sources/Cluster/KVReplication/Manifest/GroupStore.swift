import KVBase
package import KVEnvironment
import KVLog

/// A group's directory, which holds its tablets and its manifest, a log of `GroupManifestState` records.
///
///     groups/<group>/MANIFEST
///     groups/<group>/<shard>-<epoch>-<number>/
///
/// Opening rewrites the manifest, so that new records never follow a torn tail. It also removes the directories that
/// the manifest does not list, except for the tables of an interrupted snapshot.
///
/// SENDABLE: touched on the home scheduler, except for the manifest's file, which one worker at a time writes.
package final class GroupStore: @unchecked Sendable {
    package enum Failure: Error, CustomStringConvertible {
        /// The manifest is damaged; the text says where.
        case damaged(String)
        case file(FileError)

        package var description: String {
            switch self {
            case .damaged(let text): "group manifest \(text); run 'walreplay verify' on the data directory"
            case .file(let error): "\(error)"
            }
        }
    }

    package let directory: String
    /// Keeps the directory from being deleted; every user of the directory's files holds this lease.
    package let lease = GroupDirectory.Lease()
    private let durable: DurableState<GroupManifestState>
    private let file: ManifestFile

    /// The latest state, including changes that are not durable yet.
    package var state: GroupManifestState { durable.state }

    package func path(_ name: String) -> String { directory + "/" + name }

    /// Opens a group's directory, or creates it with the state `initial`.
    ///
    /// - Throws: `damaged`, `file`.
    package static func open(
        _ directory: String,
        fileSystem: any FileSystem,
        workers: any WorkerPool,
        home: any Scheduler,
        initial: () -> GroupManifestState
    ) throws(Failure) -> GroupStore {
        do {
            try fileSystem.createDirectory(directory)
            let path = directory + "/MANIFEST"
            let isNew = !fileSystem.exists(path)
            // The manifest is made durable before the first tablet is created. Tablets without a manifest therefore
            // indicate data loss.
            if isNew, let name = try fileSystem.list(directory).first(where: { !$0.hasPrefix("MANIFEST") }) {
                throw Failure.damaged("\(path) is missing although \(directory)/\(name) exists")
            }
            let state = isNew ? initial() : try read(path, fileSystem)
            let file = ManifestFile(fileSystem: fileSystem, directory: directory)
            try file.rewrite(state)
            // Sync even if the directory existed: its creator may have crashed before syncing.
            try fileSystem.synchronizeDirectory(parentDirectory(of: directory))
            try removeStrays(directory, state, fileSystem)
            let durable = DurableState(state, workers: workers, home: home, waitsForRoom: true) { try file.append($0) }
            return GroupStore(directory, durable, file)
        } catch let failure as Failure {
            throw failure
        } catch let error as FileError {
            throw .file(error)
        } catch {
            throw .damaged("\(directory)/MANIFEST: \(error)")
        }
    }

    /// Durably writes a group's manifest; its tablets must exist by the time the group is opened.
    /// - Throws: `FileError` or `LogError`.
    package static func write(
        _ state: GroupManifestState,
        into directory: String,
        _ fileSystem: any FileSystem
    ) throws {
        try fileSystem.createDirectory(directory)
        let file = ManifestFile(fileSystem: fileSystem, directory: directory)
        try file.rewrite(state)
        file.close()
        try fileSystem.synchronizeDirectory(parentDirectory(of: directory))
    }

    private init(_ directory: String, _ durable: DurableState<GroupManifestState>, _ file: ManifestFile) {
        self.directory = directory
        self.durable = durable
        self.file = file
    }

    /// Changes the state in one synced edit, waiting for space if the disk is full.
    ///
    /// `completion` runs on the home scheduler.
    package func change(
        _ body: (inout GroupManifestState) -> Void,
        completion: @escaping @Sendable ((any Error)?) -> Void
    ) {
        durable.change(body, completion: completion)
    }

    /// Closes the manifest cleanly after all pending changes, so that later damage to any byte is detected.
    ///
    /// `completion` runs on the home scheduler. Failures are ignored: the changes are durable, and opening rewrites the
    /// file.
    package func close(completion: @escaping @Sendable () -> Void) {
        durable.finish({ [file] in file.close() }, completion: completion)
    }

    private static func read(_ path: String, _ fileSystem: any FileSystem) throws -> GroupManifestState {
        var state: GroupManifestState?
        var wrong: DecodingError?
        let contents = try LogReader.read(fileSystem, path: path) { record in
            guard record.kind == .groupEdit else { return }
            do throws(DecodingError) { state = try GroupManifestState(record.payload) } catch { wrong = error }
        }
        if let wrong { throw Failure.damaged("\(path): \(wrong)") }
        if case .inputOutput(let error) = contents.verdict { throw Failure.file(error) }
        guard contents.verdict.isUsable else { throw Failure.damaged("\(contents.verdict)") }
        guard var state else { throw Failure.damaged("\(path) holds no state") }
        if state.isFilePadded, let problem = contents.verdict.lossOfEnd(ofPadded: try fileSystem.size(path)) {
            throw Failure.damaged("\(path): \(problem)")
        }
        state.isFilePadded = false
        return state
    }

    private static func removeStrays(
        _ directory: String,
        _ state: GroupManifestState,
        _ fileSystem: any FileSystem
    ) throws(FileError) {
        // Keep the tables of an interrupted snapshot, which the next transfer can reuse.
        let live = Set(state.tablets.map(\.directory) + [ReceivedSSTables.folderName])
        for name in try fileSystem.list(directory) where !name.hasPrefix("MANIFEST") && !live.contains(name) {
            try fileSystem.removeTree(directory + "/" + name)
        }
    }
}

/// The manifest's file.
///
/// SENDABLE: `DurableState` calls it from one job at a time.
private final class ManifestFile: @unchecked Sendable {
    private let fileSystem: any FileSystem
    private let directory: String
    private var writer: LogWriter?
    private var recordCount = 0

    /// The number of records after which the file is rewritten.
    private static let recordsMax = 4_096

    init(fileSystem: any FileSystem, directory: String) {
        self.fileSystem = fileSystem
        self.directory = directory
    }

    /// Appends and syncs a record; if that fails, rewrites the file.
    func append(_ state: GroupManifestState) throws {
        guard let writer, recordCount < Self.recordsMax else { return try rewrite(state) }
        do {
            try writer.append(.groupEdit, record(of: state))
            try writer.sync()
            // Mark the record as synced, so that later damage to it is not mistaken for a torn write.
            try writer.markSynced()
            recordCount += 1
        } catch {
            // The record may or may not be on disk, so rewrite the file to reach a known state.
            try rewrite(state)
        }
    }

    private func record(of state: GroupManifestState) -> [UInt8] {
        var state = state
        state.isFilePadded = true
        return state.encoded
    }

    /// Closes the file, unless an earlier failure has closed it.
    func close() {
        do throws(LogError) { try writer?.close() } catch {}
        writer = nil
    }

    /// Writes a new file with one record and puts it in the old one's place.
    func rewrite(_ state: GroupManifestState) throws {
        writer = nil
        let path = directory + "/MANIFEST"
        let temporary = path + ".new"
        if fileSystem.exists(temporary) { try fileSystem.remove(temporary) }
        let fresh = try LogWriter.create(fileSystem, path: temporary, isPadded: true)
        try fresh.append(.groupEdit, record(of: state))
        try fresh.sync()
        try fresh.markSynced()
        try fileSystem.rename(temporary, to: path)
        try fileSystem.synchronizeDirectory(directory)
        writer = fresh
        recordCount = 1
    }
}

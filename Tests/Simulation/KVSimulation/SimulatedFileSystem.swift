package import KVEnvironment

/// An in-memory file system that can lose anything that a real one may lose.
///
/// 1. Files and directories have a visible and a durable state. A sync copies the first to the second.
/// 2. `crash` keeps, drops or tears each unsynced sector, and keeps or drops each unsynced name change. It invalidates
/// handles and locks.
/// 3. `faults` fails operations by number, at random, or for lack of space. As on Linux, a failed sync marks pages
/// clean although they may not be on disk.
/// 4. Paths are split at `/`, and a leading `/` is ignored.
///
/// It is stricter than any real file system: an unsynced directory vanishes with its children, and name changes survive
/// independently of each other and of file content.
// SENDABLE: the simulator runs in one thread.
package final class SimulatedFileSystem: FileSystem, @unchecked Sendable {
    package var faults = DiskFaults()
    /// Called before each modifying operation, with its number.
    package var observer: ((Int, FileError.Operation, String) -> Void)?
    /// How many modifying operations were tried.
    package private(set) var operationCount = 0
    /// How many reads were tried.
    package private(set) var readCount = 0
    /// Whether `faults.crashAt` has stopped the machine; `crash` restarts it.
    package private(set) var hasCrashed = false
    package private(set) var statistics = DiskStatistics()

    let randomness: SeededRandomness
    /// Incremented by each crash, which invalidates older handles.
    private(set) var life = 0
    private var root = DirectoryNode()
    private var locks: [String: SimulatedLock] = [:]

    /// Creates an empty disk whose random faults follow from `seed`.
    package init(seed: UInt64 = 0) {
        randomness = SeededRandomness(seed: seed)
    }

    // MARK: Test controls

    /// Crashes and restarts the machine, invalidating handles and locks and clearing planned faults.
    ///
    /// `survival` decides which unsynced changes remain.
    package func crash(_ survival: CrashSurvival) {
        var settled: Set<ObjectIdentifier> = []
        statistics.crashes += 1
        settleNames(survival)
        // Only files that are reachable through durable names survive.
        root.walk(onDisk: true) { node in
            guard case .file(let file) = node, settled.insert(ObjectIdentifier(file)).inserted else { return }
            file.settle(survival, randomness, &statistics)
        }
        life += 1
        locks = [:]
        hasCrashed = false
        faults.crashAt = nil
        faults.failAt = nil
        faults.failFrom = nil
        faults.failReadAt = nil
    }

    /// Simulates a process exit: handles and locks become invalid, but unsynced data remains.
    package func endProcess() {
        life += 1
        locks = [:]
    }

    /// Resets the operation and read counters, so that the next operation is number 1.
    package func resetCounters() {
        operationCount = 0
        readCount = 0
    }

    /// Flips one bit of a file, in memory and on the disk: damage at rest.
    /// - Precondition: the file exists and has that bit.
    package func flipBit(_ bit: Int, of path: String) {
        guard let node = try? fileNode(path, .open) else { preconditionFailure("\(path) is not a file") }
        let offset = bit / 8
        precondition(offset < node.content.count, "\(path) has no byte \(offset)")
        node.content[offset] ^= 1 << (bit % 8)
        if offset < node.durable.count { node.durable[offset] ^= 1 << (bit % 8) }
        statistics.bitsFlipped += 1
    }

    /// The visible content of a file; nil if it does not exist.
    package func content(of path: String) -> [UInt8]? {
        (try? fileNode(path, .open))?.content
    }

    /// Creates or replaces a file, and makes it durable immediately.
    package func setContent(_ bytes: [UInt8], of path: String) {
        let (parent, name) = makeParents(of: path)
        let node = FileNode()
        node.content = bytes
        node.durable = bytes
        parent.entries[name] = .file(node)
        parent.durable[name] = .file(node)
    }

    /// Copies the visible state into a new, fully durable disk without faults.
    package func copy(seed: UInt64 = 0) -> SimulatedFileSystem {
        let other = SimulatedFileSystem(seed: seed)
        var copies: [ObjectIdentifier: FileNode] = [:]
        func copyEntries(_ from: DirectoryNode, _ to: DirectoryNode) {
            for (name, node) in from.entries {
                switch node {
                case .file(let file):
                    let copied = copies[ObjectIdentifier(file)] ?? FileNode()
                    copied.content = file.content
                    copied.durable = file.content
                    copies[ObjectIdentifier(file)] = copied
                    to.entries[name] = .file(copied)
                case .directory(let directory):
                    let copied = DirectoryNode()
                    copyEntries(directory, copied)
                    to.entries[name] = .directory(copied)
                }
            }
            to.durable = to.entries
        }
        copyEntries(root, other.root)
        return other
    }

    /// Every file's path, sorted.
    package func allFiles() -> [String] {
        var paths: [String] = []
        func collect(_ directory: DirectoryNode, _ prefix: String) {
            for name in directory.entries.keys.sorted() {
                switch directory.entries[name] {
                case .file: paths.append(prefix + name)
                case .directory(let inner): collect(inner, prefix + name + "/")
                case nil: break
                }
            }
        }
        collect(root, "/")
        return paths
    }

    // MARK: FileSystem

    package func open(_ path: String, _ mode: OpenMode) throws(FileError) -> any File {
        switch mode {
        case .read, .readWrite:
            try checkRunning(.open, path)
            let node = try fileNode(path, .open)
            return SimulatedFile(path: path, node: node, disk: self, canWrite: mode == .readWrite)
        case .createNew:
            let (parent, name) = try parentAndName(path, .create)
            if parent.entries[name] != nil { throw FileError(.create, path: path, reason: .exists) }
            let node = FileNode()
            try change(.create, path) { () throws(FileError) in
                if room(for: 1) < 1 || fileCount >= faults.capacityFiles ?? .max {
                    noteNoRoom()
                    throw FileError(.create, path: path, reason: .noSpace)
                }
                DirectoryNode.apply(NameChange([.init(directory: parent, name: name, node: .file(node))]))
            }
            return SimulatedFile(path: path, node: node, disk: self, canWrite: true)
        }
    }

    package func createDirectory(_ path: String) throws(FileError) {
        var directory = root
        for name in parts(of: path) {
            switch directory.entries[name] {
            case .directory(let inner): directory = inner
            case .file: throw FileError(.create, path: path, reason: .exists)
            case nil:
                let inner = DirectoryNode()
                let parent = directory
                try change(.create, path) { () throws(FileError) in
                    DirectoryNode.apply(NameChange([.init(directory: parent, name: name, node: .directory(inner))]))
                }
                directory = inner
            }
        }
    }

    package func synchronizeDirectory(_ path: String) throws(FileError) {
        let directory = try directoryNode(path, .synchronize)
        try beginChange(.synchronize, path)
        if try endsInCrash(.synchronize, path) { return }
        directory.synchronize()
        statistics.directorySyncs += 1
    }

    package func list(_ path: String) throws(FileError) -> [String] {
        try willRead(.list, path)
        return try directoryNode(path, .list).entries.keys.sorted()
    }

    package func exists(_ path: String) -> Bool {
        node(path) != nil
    }

    package func size(_ path: String) throws(FileError) -> UInt64 {
        try checkRunning(.size, path)
        return UInt64(try fileNode(path, .size).content.count)
    }

    package func rename(_ from: String, to: String) throws(FileError) {
        let (fromParent, fromName) = try parentAndName(from, .rename)
        let (toParent, toName) = try parentAndName(to, .rename)
        guard let node = fromParent.entries[fromName] else {
            throw FileError(.rename, path: from, reason: .notFound)
        }
        if case .directory(let existing) = toParent.entries[toName], !existing.entries.isEmpty {
            throw FileError(.rename, path: to, reason: .exists)
        }
        try change(.rename, from) { () throws(FileError) in
            DirectoryNode.apply(
                NameChange([
                    .init(directory: fromParent, name: fromName, node: nil),
                    .init(directory: toParent, name: toName, node: node),
                ])
            )
        }
    }

    package func remove(_ path: String) throws(FileError) {
        let (parent, name) = try parentAndName(path, .remove)
        guard case .file = parent.entries[name] else { throw FileError(.remove, path: path, reason: .notFound) }
        try change(.remove, path) { () throws(FileError) in
            DirectoryNode.apply(NameChange([.init(directory: parent, name: name, node: nil)]))
        }
    }

    package func removeTree(_ path: String) throws(FileError) {
        guard let node = node(path) else { return }
        guard case .directory(let directory) = node else { return try remove(path) }
        for name in directory.entries.keys.sorted() { try removeTree(path + "/" + name) }
        let (parent, name) = try parentAndName(path, .remove)
        try change(.remove, path) { () throws(FileError) in
            DirectoryNode.apply(NameChange([.init(directory: parent, name: name, node: nil)]))
        }
    }

    package func link(_ from: String, to: String) throws(FileError) {
        let file = try fileNode(from, .link)
        let (parent, name) = try parentAndName(to, .link)
        if parent.entries[name] != nil { throw FileError(.link, path: to, reason: .exists) }
        if let reason = faults.linkRefusal { throw FileError(.link, path: to, reason: reason) }
        try change(.link, to) { () throws(FileError) in
            DirectoryNode.apply(NameChange([.init(directory: parent, name: name, node: .file(file))]))
        }
    }

    package func lock(_ path: String) throws(FileError) -> any FileLock {
        if node(path) == nil { try open(path, .createNew).close() }
        let key = parts(of: path).joined(separator: "/")
        if locks[key] != nil { throw FileError(.lock, path: path, reason: .locked) }
        let lock = SimulatedLock(disk: self, key: key)
        locks[key] = lock
        return lock
    }

    package func space(_ path: String) throws(FileError) -> DiskSpace {
        let files = faults.capacityFiles.map { UInt64(max(0, $0 - fileCount)) }
        guard let capacity = faults.capacityBytes else {
            return DiskSpace(freeBytes: 1 << 40, totalBytes: 1 << 40, freeFiles: files)
        }
        return DiskSpace(freeBytes: UInt64(room(for: .max)), totalBytes: UInt64(capacity), freeFiles: files)
    }

    // MARK: For open files

    /// Runs a modifying operation under the planned faults.
    func change(
        _ operation: FileError.Operation,
        _ path: String,
        _ body: () throws(FileError) -> Void
    ) throws(FileError) {
        try beginChange(operation, path)
        try body()
        _ = try endsInCrash(operation, path)
    }

    func synchronizeFile(_ node: FileNode, _ path: String) throws(FileError) {
        do {
            try beginChange(.synchronize, path)
        } catch {
            if !hasCrashed {
                statistics.syncErrors += 1
                node.failSynchronize(randomness)
            }
            throw error
        }
        if randomness.chance(faults.synchronizeErrorProbability) {
            statistics.errorsInjected += 1
            statistics.syncErrors += 1
            node.failSynchronize(randomness)
            throw FileError(.synchronize, path: path, reason: .inputOutput)
        }
        if try endsInCrash(.synchronize, path) { return }
        node.synchronize()
        statistics.fileSyncs += 1
    }

    func willRead(_ operation: FileError.Operation, _ path: String) throws(FileError) {
        try checkRunning(operation, path)
        readCount += 1
        let isPlanned =
            readCount == faults.failReadAt || path == faults.unreadable
            || faults.unreadablePrefix.map(path.hasPrefix) == true
        guard isPlanned || randomness.chance(faults.readErrorProbability) else { return }
        statistics.errorsInjected += 1
        statistics.readErrors += 1
        throw FileError(operation, path: path, reason: .inputOutput)
    }

    /// Returns `bytes`, or the disk's free space if that is smaller.
    func room(for bytes: Int) -> Int {
        guard let capacity = faults.capacityBytes else { return bytes }
        return min(bytes, max(0, capacity - usedBytes))
    }

    /// The used disk space, including preallocated bytes.
    package var usedBytes: Int {
        var used = 0
        var seen: Set<ObjectIdentifier> = []
        root.walk(onDisk: false) { node in
            if case .file(let file) = node, seen.insert(ObjectIdentifier(file)).inserted { used += file.bytesTaken }
        }
        return used
    }

    /// The number of files on the disk; always 0 unless `faults.capacityFiles` is set.
    private var fileCount: Int {
        guard faults.capacityFiles != nil else { return 0 }
        var seen: Set<ObjectIdentifier> = []
        root.walk(onDisk: false) { node in if case .file(let file) = node { seen.insert(ObjectIdentifier(file)) } }
        return seen.count
    }

    func noteNoRoom() {
        statistics.roomRefusals += 1
    }

    func wrote(_ count: Int) {
        statistics.bytesWritten += count
    }

    fileprivate func release(_ lock: SimulatedLock) {
        if locks[lock.key] === lock { locks[lock.key] = nil }
    }

    // MARK: Faults

    private func checkRunning(_ operation: FileError.Operation, _ path: String) throws(FileError) {
        if hasCrashed { throw FileError(operation, path: path, reason: .inputOutput) }
    }

    private func beginChange(_ operation: FileError.Operation, _ path: String) throws(FileError) {
        try checkRunning(operation, path)
        operationCount += 1
        observer?(operationCount, operation, path)
        let isPlanned =
            operationCount == faults.failAt || operationCount >= faults.failFrom ?? .max
            || faults.unwritablePrefix.map(path.hasPrefix) == true
        guard isPlanned || randomness.chance(faults.errorProbability) else { return }
        statistics.errorsInjected += 1
        throw FileError(operation, path: path, reason: faults.reason)
    }

    private func endsInCrash(_ operation: FileError.Operation, _ path: String) throws(FileError) -> Bool {
        guard operationCount == faults.crashAt else { return false }
        hasCrashed = true
        throw FileError(operation, path: path, reason: .inputOutput)
    }

    private func settleNames(_ survival: CrashSurvival) {
        var decided: [ObjectIdentifier: Bool] = [:]
        root.walk(onDisk: false) { node in
            guard case .directory(let directory) = node else { return }
            for change in directory.pending where decided[ObjectIdentifier(change)] == nil {
                let isKept =
                    switch survival {
                    case .keepAll: true
                    case .loseAll: false
                    case .random: randomness.chance(0.5)
                    }
                decided[ObjectIdentifier(change)] = isKept
                if isKept { change.applyToDisk() } else { statistics.namesLost += 1 }
            }
        }
        func adopt(_ directory: DirectoryNode) {
            directory.entries = directory.durable
            directory.pending = []
            for node in directory.entries.values {
                if case .directory(let inner) = node { adopt(inner) }
            }
        }
        adopt(root)
    }

    // MARK: Paths

    private func parts(of path: String) -> [String] {
        path.split(separator: "/").filter { $0 != "." }.map(String.init)
    }

    private func node(_ path: String) -> DiskNode? {
        var node = DiskNode.directory(root)
        for name in parts(of: path) {
            guard case .directory(let directory) = node, let next = directory.entries[name] else { return nil }
            node = next
        }
        return node
    }

    private func fileNode(_ path: String, _ operation: FileError.Operation) throws(FileError) -> FileNode {
        guard case .file(let file) = node(path) else { throw FileError(operation, path: path, reason: .notFound) }
        return file
    }

    private func directoryNode(_ path: String, _ operation: FileError.Operation) throws(FileError) -> DirectoryNode {
        guard case .directory(let directory) = node(path) else {
            throw FileError(operation, path: path, reason: .notFound)
        }
        return directory
    }

    private func parentAndName(
        _ path: String,
        _ operation: FileError.Operation
    ) throws(FileError) -> (DirectoryNode, String) {
        let parts = parts(of: path)
        guard let name = parts.last else { throw FileError(operation, path: path, reason: .exists) }
        return (try directoryNode(parts.dropLast().joined(separator: "/"), operation), name)
    }

    private func makeParents(of path: String) -> (DirectoryNode, String) {
        let parts = parts(of: path)
        guard let name = parts.last else { preconditionFailure("\(path) names no file") }
        var directory = root
        for part in parts.dropLast() {
            if case .directory(let inner) = directory.entries[part] {
                directory = inner
            } else {
                let inner = DirectoryNode()
                directory.entries[part] = .directory(inner)
                directory.durable[part] = .directory(inner)
                directory = inner
            }
        }
        return (directory, name)
    }
}

/// A lock on a path of the simulated disk.
// SENDABLE: the simulator runs in one thread.
private final class SimulatedLock: FileLock, @unchecked Sendable {
    let key: String
    private weak var disk: SimulatedFileSystem?

    init(disk: SimulatedFileSystem, key: String) {
        self.disk = disk
        self.key = key
    }

    func release() { disk?.release(self) }
}

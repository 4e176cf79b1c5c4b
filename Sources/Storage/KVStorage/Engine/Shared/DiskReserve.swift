package import KVEnvironment
import Synchronization

/// Disk space reserved for flushes, compactions, manifests and node startup.
///
/// 1. Placeholder files hold the space, so that no other program can take it. Each also reserves an inode.
/// 2. `lend` removes only as many placeholders as a job needs.
/// 3. Obsolete tables and log segments then join the reserve, before another program can take their space.
/// 4. `look` refills the reserve, and decides whether the disk is too full for ordinary writes.
/// 5. New log segments leave `bytesToLeave` free, so they never use lent space.
///
/// Thread-safe; calls may block.
package final class DiskReserve: Sendable {
    private let fileSystem: any FileSystem
    private let directory: String
    private let state: Mutex<State>

    private struct State {
        var rules: ReserveRules
        /// The size of each placeholder file, by name.
        var pieces: [String: UInt64] = [:]
        var lastNumber: UInt64 = 0
        /// Whether a call to `look` is running.
        var isLooking = false
        /// Whether `lend` has released space since the current call to `look` began.
        var wasLent = false
        /// When `isDue` last returned true.
        var askedAt: UInt64 = 0

        mutating func nextName(_ bytes: UInt64) -> String {
            lastNumber += 1
            return "\(lastNumber)-\(bytes)"
        }

        mutating func add(_ name: String, _ bytes: UInt64) {
            pieces[name] = bytes
            rules.add(bytes)
        }

        /// Takes the smallest placeholder that has at least `bytes`.
        ///
        /// If none is large enough, it takes the largest placeholder. Returns nil if the reserve is empty.
        mutating func take(_ bytes: UInt64, isLent: Bool) -> (name: String, bytes: UInt64)? {
            guard bytes == 0 || rules.heldBytes > 0 else { return nil }
            let fitting = pieces.filter { $0.value >= bytes }.min { $0.value < $1.value }
            guard let (name, size) = fitting ?? pieces.max(by: { $0.value < $1.value }) else { return nil }
            pieces[name] = nil
            rules.remove(size, isLent: isLent)
            return (name, size)
        }

        /// Takes a placeholder that the reserve does not need to reach its target size, if there is one.
        mutating func takeExcess() -> (name: String, bytes: UInt64)? {
            guard rules.heldBytes > rules.wantedBytes else { return nil }
            let excess = rules.heldBytes - rules.wantedBytes
            guard pieces.contains(where: { $0.value > 0 && $0.value <= excess }) else { return nil }
            return take(1, isLent: false)
        }
    }

    /// Marks a placeholder whose space is not yet allocated.
    private static let temporarySuffix = ".tmp"

    /// Opens the reserve in `directory`, and adopts any existing placeholder files.
    ///
    /// The missing placeholders are created later, by the `look()` method.
    /// - Throws: if the disk's space cannot be queried.
    package init(_ fileSystem: any FileSystem, directory: String) throws(FileError) {
        self.fileSystem = fileSystem
        self.directory = directory
        var state = State(
            rules: ReserveRules(totalBytes: try fileSystem.space(parentDirectory(of: directory)).totalBytes)
        )
        for name in try fileSystem.exists(directory) ? fileSystem.list(directory) : [] {
            let parts = name.split(separator: "-")
            guard parts.count == 2, let number = UInt64(parts[0]), let bytes = UInt64(parts[1]) else {
                // Remove unfinished placeholders, which hold little space. If that fails, the next start retries.
                try? fileSystem.remove(directory + "/" + name)
                continue
            }
            state.pieces[name] = bytes
            state.lastNumber = max(state.lastNumber, number)
            state.rules.add(bytes)
        }
        self.state = Mutex(state)
    }

    /// The reserve's size and the disk's state as of the last call to `look()`.
    package var rules: ReserveRules { state.withLock { $0.rules } }

    /// Whether the disk is too full for ordinary writes.
    package var isShort: Bool { state.withLock { $0.rules.isShort } }

    /// Whether it is time to check the disk by calling `look(memtableBytes:)`.
    ///
    /// A check is due about once a second, and on every call while the disk is full.
    func isDue(_ nowNanoseconds: UInt64) -> Bool {
        state.withLock { state in
            guard state.rules.isShort || state.askedAt == 0 || nowNanoseconds >= state.askedAt + 900_000_000 else {
                return false
            }
            state.askedAt = max(1, nowNanoseconds)
            return true
        }
    }

    /// Releases enough reserved space for a job that writes up to the given number of bytes and creates a few files.
    ///
    /// Set `wasRefused` if the disk has already refused the job. The reported free space is then treated as zero.
    /// - Returns: whether anything was released.
    @discardableResult
    package func lend(_ bytes: UInt64, wasRefused: Bool = false) -> Bool {
        // If the free space is unknown, let the job try anyway.
        guard let space = try? fileSystem.space(parentDirectory(of: directory)) else { return false }
        let hasLentFiles = lendInodes(space)
        // Release space if too little is free, or if the disk has refused the job. If inodes were just released, assume
        // that a lack of inodes caused the refusal.
        guard space.freeBytes < bytes || wasRefused && !hasLentFiles else { return hasLentFiles }
        state.withLock { $0.wasLent = true }
        return give(bytes - (wasRefused ? 0 : space.freeBytes)) || hasLentFiles
    }

    /// Removes the smallest placeholders until enough inodes are free for a job; returns whether it removed any.
    private func lendInodes(_ space: DiskSpace) -> Bool {
        guard let freeFiles = space.freeFiles, freeFiles < ReserveRules.inodesPerJob else { return false }
        state.withLock { state in
            state.wasLent = true
            state.rules.judge(space)
        }
        var free = freeFiles
        while free < ReserveRules.inodesPerJob, let (name, _) = state.withLock({ $0.take(0, isLent: true) }) {
            // If the removal fails, the next start finds the file again.
            try? fileSystem.remove(directory + "/" + name)
            free += 1
        }
        return free > freeFiles
    }

    /// Turns an obsolete file into a placeholder if the reserve is too small, so that nothing else can take its space.
    ///
    /// - Returns: whether the file was adopted; otherwise it is left in place.
    package func keep(_ path: String) -> Bool {
        guard isShort, let size = try? fileSystem.size(path) else { return false }
        let name = state.withLock { state -> String? in
            guard state.rules.keepsFiles, size >= state.rules.pieceBytes else { return nil }
            return state.nextName(size)
        }
        guard let name else { return false }
        do throws(FileError) {
            try fileSystem.createDirectory(directory)
            try fileSystem.rename(path, to: directory + "/" + name)
        } catch { return false }
        state.withLock { $0.add(name, size) }
        return true
    }

    /// Releases `bytes` of the reserve, or as much as it has; returns whether it released anything.
    ///
    /// Files are removed, never truncated, because an adopted file may be hard-linked from a snapshot.
    private func give(_ bytes: UInt64) -> Bool {
        var missing = bytes
        var hasGiven = false
        while missing > 0, let (name, size) = state.withLock({ $0.take(missing, isLent: true) }) {
            // If the removal fails, the next start finds the file again.
            try? fileSystem.remove(directory + "/" + name)
            missing -= min(missing, size)
            hasGiven = true
        }
        return hasGiven
    }

    /// Removes placeholders while the reserve is too large, and adds their size to `space`.
    ///
    /// The reserve can exceed its target after adopting a large obsolete file.
    private func giveExcess(to space: inout DiskSpace) {
        while let (name, size) = state.withLock({ $0.takeExcess() }) {
            // If the removal fails, the next start finds the file again.
            try? fileSystem.remove(directory + "/" + name)
            space.freeBytes += size
            space.freeFiles = space.freeFiles.map { max($0, $0 &+ 1) }
        }
    }

    /// Refills the reserve as far as possible, and decides whether the disk is full.
    package func look(memtableBytes: Int = 0) {
        let isMine = state.withLock { state in
            state.rules.need(memtableBytes: UInt64(max(0, memtableBytes)))
            guard !state.isLooking else { return false }
            state.isLooking = true
            state.wasLent = false
            return true
        }
        guard isMine else { return }
        defer { state.withLock { $0.isLooking = false } }
        // If the query fails, keep the previous state.
        guard var space = try? fileSystem.space(parentDirectory(of: directory)) else { return }
        var hasMade = false
        while let (name, bytes) = nextPiece(space) {
            // Failure is expected on a full disk.
            guard (try? make(name, bytes)) != nil else { break }
            hasMade = true
            space.freeBytes -= min(space.freeBytes, bytes)
            if let files = space.freeFiles { space.freeFiles = files - min(files, 1) }
            state.withLock { $0.add(name, bytes) }
        }
        giveExcess(to: &space)
        // Best effort: placeholders that are lost in a crash are created again.
        if hasMade {
            try? fileSystem.synchronizeDirectory(directory)
            try? fileSystem.synchronizeDirectory(parentDirectory(of: directory))
        }
        state.withLock { $0.rules.judge(space) }
    }

    private func nextPiece(_ space: DiskSpace) -> (name: String, bytes: UInt64)? {
        state.withLock { state in
            guard !state.wasLent, let bytes = state.rules.nextPieceBytes(space) else { return nil }
            return (state.nextName(bytes), bytes)
        }
    }

    private func make(_ name: String, _ bytes: UInt64) throws(FileError) {
        try fileSystem.createDirectory(directory)
        let temporary = directory + "/" + name + Self.temporarySuffix
        let file = try fileSystem.open(temporary, .createNew)
        defer { file.close() }
        do throws(FileError) {
            if bytes > 0 { try file.reserve(bytes) }
            try fileSystem.rename(temporary, to: directory + "/" + name)
        } catch {
            // A leftover file is removed at the next start.
            try? fileSystem.remove(temporary)
            throw error
        }
    }
}

package import KVEnvironment
import Synchronization

/// Room on the disk that only flushes, compactions, manifests and the start of a node use, whatever else fills the disk.
///
/// 1. Files without content hold it, so that no other program can take it. Each file also reserves an inode.
/// 2. `lend` removes as many of them as a piece of work needs, and no more.
/// 3. Tables and segments of the log that are removed meanwhile become part of it, so that no other program is quicker.
/// 4. `look` makes what is still missing once there is room, and judges whether the disk is too full for ordinary writes.
/// 5. The log makes its segments in what is left beyond `bytesToLeave`, and so never in what was lent.
///
/// Any thread that may block.
package final class DiskReserve: Sendable {
    private let fileSystem: any FileSystem
    private let directory: String
    private let state: Mutex<State>

    private struct State {
        var rules: ReserveRules
        /// The files, by name.
        var pieces: [String: UInt64] = [:]
        var lastNumber: UInt64 = 0
        /// Somebody makes files.
        var isLooking = false
        /// Somebody needed room since that one began.
        var wasLent = false
        /// When somebody was last asked to look.
        var askedAt: UInt64 = 0

        mutating func nextName(_ bytes: UInt64) -> String {
            lastNumber += 1
            return "\(lastNumber)-\(bytes)"
        }

        mutating func add(_ name: String, _ bytes: UInt64) {
            pieces[name] = bytes
            rules.add(bytes)
        }

        /// Takes out the smallest file with so many bytes, or else the largest; nil where there is none.
        mutating func take(_ bytes: UInt64, isLent: Bool) -> (name: String, bytes: UInt64)? {
            guard bytes == 0 || rules.heldBytes > 0 else { return nil }
            let fitting = pieces.filter { $0.value >= bytes }.min { $0.value < $1.value }
            guard let (name, size) = fitting ?? pieces.max(by: { $0.value < $1.value }) else { return nil }
            pieces[name] = nil
            rules.remove(size, isLent: isLent)
            return (name, size)
        }

        /// Takes out a file without which there is still enough; nil where there is none.
        mutating func takeExcess() -> (name: String, bytes: UInt64)? {
            guard rules.heldBytes > rules.wantedBytes else { return nil }
            let excess = rules.heldBytes - rules.wantedBytes
            guard pieces.contains(where: { $0.value > 0 && $0.value <= excess }) else { return nil }
            return take(1, isLent: false)
        }
    }

    /// What ends the name of a file that has not got its room yet.
    private static let temporarySuffix = ".tmp"

    /// A reserve in `directory`, with what an earlier process left there; `look` makes the rest.
    /// - Throws: where the disk cannot be asked what it has.
    package init(_ fileSystem: any FileSystem, directory: String) throws(FileError) {
        self.fileSystem = fileSystem
        self.directory = directory
        var state = State(
            rules: ReserveRules(totalBytes: try fileSystem.space(parentDirectory(of: directory)).totalBytes)
        )
        for name in try fileSystem.exists(directory) ? fileSystem.list(directory) : [] {
            let parts = name.split(separator: "-")
            guard parts.count == 2, let number = UInt64(parts[0]), let bytes = UInt64(parts[1]) else {
                // What was in the making holds little. Left behind, it is removed by the next start.
                try? fileSystem.remove(directory + "/" + name)
                continue
            }
            state.pieces[name] = bytes
            state.lastNumber = max(state.lastNumber, number)
            state.rules.add(bytes)
        }
        self.state = Mutex(state)
    }

    /// What is held, and how full the disk was at the last look.
    package var rules: ReserveRules { state.withLock { $0.rules } }

    /// Whether the disk is too full for ordinary writes.
    package var isShort: Bool { state.withLock { $0.rules.isShort } }

    /// Whether it is time to look again; true for one caller in a second, and for all while the disk is full.
    func isDue(_ nowNanoseconds: UInt64) -> Bool {
        state.withLock { state in
            guard state.rules.isShort || state.askedAt == 0 || nowNanoseconds >= state.askedAt + 900_000_000 else {
                return false
            }
            state.askedAt = max(1, nowNanoseconds)
            return true
        }
    }

    /// Sees to it that a piece of work that makes room finds `bytes` and a few files, by giving up what the disk lacks.
    ///
    /// - Parameters:
    ///   - bytes: What it writes, at most.
    ///   - wasRefused: Whether the disk refused it already: then it counts as having nothing, whatever it says.
    /// - Returns: whether anything was given up.
    @discardableResult
    package func lend(_ bytes: UInt64, wasRefused: Bool = false) -> Bool {
        // Where it cannot be told, the work will.
        guard let space = try? fileSystem.space(parentDirectory(of: directory)) else { return false }
        let hasLentFiles = lendInodes(space)
        // A refusal for want of files says nothing of bytes.
        guard space.freeBytes < bytes || wasRefused && !hasLentFiles else { return hasLentFiles }
        state.withLock { $0.wasLent = true }
        return give(bytes - (wasRefused ? 0 : space.freeBytes)) || hasLentFiles
    }

    /// Removes its smallest files until a job has enough free inodes; returns whether it removed any.
    private func lendInodes(_ space: DiskSpace) -> Bool {
        guard let freeFiles = space.freeFiles, freeFiles < ReserveRules.inodesPerJob else { return false }
        state.withLock { state in
            state.wasLent = true
            state.rules.judge(space)
        }
        var free = freeFiles
        while free < ReserveRules.inodesPerJob, let (name, _) = state.withLock({ $0.take(0, isLent: true) }) {
            // What cannot be removed is looked at by the next start.
            try? fileSystem.remove(directory + "/" + name)
            free += 1
        }
        return free > freeFiles
    }

    /// Takes a file that is to be removed, so that nobody else gets its room while the reserve lacks some.
    ///
    /// - Returns: whether it did; otherwise the file stays where it is.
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

    /// Gives so many bytes of the reserve back to the disk, or all that it has; returns whether there were any.
    ///
    /// Files go whole: one that was kept may have another name elsewhere, as in a snapshot, and must not be changed.
    private func give(_ bytes: UInt64) -> Bool {
        var missing = bytes
        var hasGiven = false
        while missing > 0, let (name, size) = state.withLock({ $0.take(missing, isLent: true) }) {
            // What cannot be removed is looked at by the next start.
            try? fileSystem.remove(directory + "/" + name)
            missing -= min(missing, size)
            hasGiven = true
        }
        return hasGiven
    }

    /// Removes what is more than the reserve needs, since large files were kept, and adds it to `space`.
    private func giveExcess(to space: inout DiskSpace) {
        while let (name, size) = state.withLock({ $0.takeExcess() }) {
            // What cannot be removed is looked at by the next start.
            try? fileSystem.remove(directory + "/" + name)
            space.freeBytes += size
            space.freeFiles = space.freeFiles.map { max($0, $0 &+ 1) }
        }
    }

    /// Makes what is missing of the reserve as far as there is room, and judges how full the disk is.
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
        // Where the disk does not answer, all stays as it was judged.
        guard var space = try? fileSystem.space(parentDirectory(of: directory)) else { return }
        var hasMade = false
        while let (name, bytes) = nextPiece(space) {
            // A failure is no news: the disk is full.
            guard (try? make(name, bytes)) != nil else { break }
            hasMade = true
            space.freeBytes -= min(space.freeBytes, bytes)
            if let files = space.freeFiles { space.freeFiles = files - min(files, 1) }
            state.withLock { $0.add(name, bytes) }
        }
        giveExcess(to: &space)
        // So that they are there after a crash; without it they are made again.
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
            // Left behind, it is removed by the next start.
            try? fileSystem.remove(temporary)
            throw error
        }
    }
}

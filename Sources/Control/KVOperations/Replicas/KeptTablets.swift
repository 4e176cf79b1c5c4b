import KVBase
import KVEnvironment
import KVNodeCore
import KVReplication
import KVStorage
import Logging

/// Hard links to the tablets that a standby node has discarded while they may have been the standby's only copies.
///
/// A folder gets its final name only once it is complete, and loses that name before it is emptied. See
/// docs/design/recovery-point.md.
///
/// SENDABLE: touched on the home scheduler only.
final class KeptTablets: @unchecked Sendable {
    private static let folderName = "kept"
    private static let unfinishedPrefix = "unfinished-"
    private static let retryNanoseconds: UInt64 = 500_000_000

    private let core: NodeCore
    private let folder: String
    /// When each tablet was last needed, in monotonic nanoseconds.
    private var neededAt: [TabletCopy: UInt64] = [:]
    /// The tablets that are being linked or removed, with the callers that wait for them.
    private var changing: [TabletCopy: [@Sendable () -> Void]] = [:]
    private var failedAt: UInt64?

    init(_ core: NodeCore) {
        (self.core, folder) = (core, core.settings.dataDirectory + "/" + Self.folderName)
        let fileSystem = core.environment.fileSystem
        do {
            for name in fileSystem.exists(folder) ? try fileSystem.list(folder) : [] {
                if let copy = TabletCopy(name: name) { neededAt[copy] = now }
                if name.hasPrefix(Self.unfinishedPrefix) { try? fileSystem.removeTree(folder + "/" + name) }
            }
        } catch { core.log.error("the kept tablets cannot be listed; check the disk", metadata: ["error": "\(error)"]) }
    }

    private var now: UInt64 { core.clock.monotonicNanoseconds }

    var all: [TabletCopy] { neededAt.keys.ordered { $0.name < $1.name } }

    var count: Int { neededAt.count }

    func directory(of copy: TabletCopy) -> String { folder + "/" + copy.name }

    private func unfinishedDirectory(of copy: TabletCopy) -> String { folder + "/" + Self.unfinishedPrefix + copy.name }

    // MARK: Keeping

    /// Returns whether all the tablets are kept, and otherwise starts to keep them.
    func hasKept(_ tablets: [HostedTablet]) -> Bool {
        assert(core.home.isCurrentOrIdle)
        var hasAll = true
        for hosted in tablets where neededAt[TabletCopy(hosted)] == nil {
            hasAll = false
            if changing[TabletCopy(hosted)] == nil, failedAt.map({ now >= $0 + Self.retryNanoseconds }) != false {
                link(hosted)
            }
        }
        if hasAll { for hosted in tablets { neededAt[TabletCopy(hosted)] = now } }
        return hasAll
    }

    /// Keeps tablets that no longer change, and calls `completion` with whether that has succeeded.
    func keep(_ tablets: [HostedTablet], completion: @escaping @Sendable (Bool) -> Void) {
        assert(core.home.isCurrentOrIdle)
        if hasKept(tablets) { return completion(true) }
        guard let awaited = tablets.map(TabletCopy.init).first(where: { changing[$0] != nil }) else {
            return completion(false)
        }
        changing[awaited]?.append { [self] in
            neededAt[awaited] == nil ? completion(false) : keep(tablets, completion: completion)
        }
    }

    private func link(_ hosted: HostedTablet) {
        let (copy, fileSystem) = (TabletCopy(hosted), core.environment.fileSystem)
        let (unfinished, final) = (unfinishedDirectory(of: copy), directory(of: copy))
        changing[copy] = []
        do {
            try fileSystem.createDurableDirectory(folder)
        } catch { return endLinking(copy, error) }
        hosted.tablet.checkpoint(into: unfinished, as: hosted.tablet.mark) { [self] made in
            do {
                _ = try made.get()
                try fileSystem.removeTree(final)
                try fileSystem.rename(unfinished, to: final)
                try fileSystem.synchronizeDirectory(folder)
                core.home.execute { [self] in endLinking(copy, nil) }
            } catch { core.home.execute { [self] in endLinking(copy, error) } }
        }
    }

    private func endLinking(_ copy: TabletCopy, _ error: (any Error)?) {
        if let error {
            if failedAt == nil, !core.lifecycle.isStopping {
                core.log.error(
                    "the standby falls behind, because it cannot keep its only copy of a shard; check the disk",
                    metadata: ["shard": "\(copy.shard)", "error": "\(error)"]
                )
            }
        } else {
            core.log.info("keeping a tablet until the standby has a newer copy", metadata: ["shard": "\(copy.shard)"])
            neededAt[copy] = now
        }
        failedAt = error == nil ? nil : now
        for waiter in changing.removeValue(forKey: copy) ?? [] { waiter() }
    }

    // MARK: Removing

    /// Removes the tablets that were last needed before a time, unless a recovery may still use them.
    func remove(neededBefore time: UInt64) {
        guard !neededAt.isEmpty, !core.lifecycle.isRetired, case let state = core.controller.state,
            core.groups[.controller].map({ $0.appliedIndex >= $0.commitIndex }) == true,
            !state.unsettledShards.contains(where: { state.arrivals[$0]?.remains != nil })
        else { return }
        remove(all.filter { neededAt[$0] ?? .max < time })
    }

    private func remove(_ copies: [TabletCopy]) {
        assert(core.home.isCurrentOrIdle)
        for copy in copies {
            (neededAt[copy], changing[copy]) = (nil, [])
            core.environment.background.submit { [self, fileSystem = core.environment.fileSystem] in
                // After a failure, the next start finds the folder again.
                try? fileSystem.removeDurablyRenamed(directory(of: copy), as: unfinishedDirectory(of: copy))
                core.home.execute { [self] in for waiter in changing.removeValue(forKey: copy) ?? [] { waiter() } }
            }
        }
    }
}

extension FileSystem {
    fileprivate func removeDurablyRenamed(_ directory: String, as name: String) throws(FileError) {
        try removeTree(name)
        try rename(directory, to: name)
        try synchronizeDirectory(parentDirectory(of: name))
        try removeTree(name)
    }
}

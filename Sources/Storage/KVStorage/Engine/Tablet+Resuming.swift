import KVEnvironment
import Synchronization

// A failed manifest edit changes nothing in memory, and deletes no table. A new MANIFEST that is written from the
// in-memory state is therefore correct, whether or not the failed edit reached the disk. The failed flush or compaction
// then runs again.

extension Tablet {
    /// If the tablet is read-only, tries to write a new MANIFEST on a worker, and then accepts writes again.
    ///
    /// Call it periodically; failed attempts back off. A tablet with its own log must be reopened instead, because the
    /// log may have failed too. Home scheduler only.
    package func resumeIfReadOnly() {
        guard refusesWrites.load(ordering: .acquiring), log == nil else { return }
        let now = options.clock.monotonicNanoseconds
        let isDue = background.withLock { state in
            guard !state.isClosing, !state.isInstalling, now >= state.retryAt else { return false }
            state.isInstalling = true
            return true
        }
        guard isDue else { return }
        options.workers.submit { [self] in
            if restartManifest() { acceptWrites() }
            drainInstalls()
        }
    }

    private func restartManifest() -> Bool {
        let number = makeFileNumber()
        do throws(StorageError) {
            try manifest.start(number: number, state: background.withLock { $0.snapshotEdit(with: nil) })
            return true
        } catch {
            counters.failures.add(1, ordering: .relaxed)
            let retryAt = nextTry(after: error, needing: 0)
            background.withLock { $0.retryAt = retryAt }
            removeManifest(unlessCurrent: number)
            return false
        }
    }

    /// Removes the MANIFEST of a failed attempt, unless CURRENT may point to it.
    ///
    /// This keeps repeated failures from filling the directory. The next open removes any file that remains.
    private func removeManifest(unlessCurrent number: UInt64) {
        guard let current = try? options.fileSystem.readAll(options.directory + "/" + ManifestStore.currentName),
            CurrentFile.decode(current) ?? number != number
        else { return }
        try? options.fileSystem.remove(options.directory + "/" + ManifestFormat.name(number))
    }

    private func acceptWrites() {
        let hasResumed = background.withLock { state in
            guard !state.isClosing, case .readOnly = state.state else { return false }
            (state.state, state.failuresInRow) = (.healthy, 0)
            refusesWrites.store(false, ordering: .releasing)
            return true
        }
        guard hasResumed else { return }
        options.onStateChange?(.healthy)
        noteRoom()
    }
}

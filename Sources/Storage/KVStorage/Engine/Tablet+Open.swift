import KVBase
package import KVEnvironment
import KVLog

extension Tablet {
    /// Creates an empty tablet in `options.directory`, durably.
    ///
    /// Call it from a storage thread.
    /// - Throws: `StorageError.file` if a file operation fails, or if the directory already holds a tablet.
    package static func create(_ options: TabletOptions, mark: TabletMark = TabletMark()) throws(StorageError) -> Tablet
    {
        guard !exists(options.fileSystem, options.directory) else {
            throw .file(FileError(.create, path: options.directory, reason: .exists))
        }
        var state = ManifestState()
        state.mark = mark
        state.nextFileNumber = 2
        state.identity = options.randomness.next()
        do throws(FileError) {
            try options.fileSystem.createDirectory(options.directory)
            try options.fileSystem.synchronizeDirectory(parentDirectory(of: options.directory))
        } catch { throw .file(error) }
        return try start(options, state, manifestNumber: 1)
    }

    /// Opens the tablet in `options.directory`.
    ///
    /// Afterwards, `mark` identifies the last write that the tablet contains. Files that the manifest does not list are
    /// removed. Call this from a storage thread.
    /// - Throws: `file`, `corruption`, `unsupported`.
    package static func open(_ options: TabletOptions) throws(StorageError) -> Tablet {
        var state = try ManifestStore.load(options.fileSystem, options.directory)
        let names: [String]
        do throws(FileError) { names = try options.fileSystem.list(options.directory) } catch { throw .file(error) }
        // Never reuse a file number, even one that the manifest does not know.
        for name in names {
            if let number = fileNumber(name) { state.nextFileNumber = max(state.nextFileNumber, number + 1) }
        }
        let number = state.nextFileNumber
        state.nextFileNumber += 1
        return try start(options, state, manifestNumber: number)
    }

    /// Whether `directory` holds a tablet.
    package static func exists(_ fileSystem: any FileSystem, _ directory: String) -> Bool {
        fileSystem.exists(directory + "/" + ManifestStore.currentName)
    }

    private static func start(
        _ options: TabletOptions,
        _ contents: ManifestState,
        manifestNumber: UInt64
    ) throws(StorageError) -> Tablet {
        let environment = SSTableEnvironment(
            fileSystem: options.fileSystem,
            directory: options.directory,
            shared: options.shared
        )
        let tables = contents.tables.values.map { added in
            var table = added.table
            // If the tablet never had an expiring row, give unindexed tables an empty expiry index without reading
            // them.
            if table.expirySteps == nil, options.expiry?.applies(to: contents.mark) == false {
                table.expirySteps = 0..<0
            }
            return (level: added.level, file: SSTableFile(table, environment))
        }
        let version = Version.empty.applying(removed: [], added: tables, released: contents.deadBytes)
        if let violation = version.invariantViolation() {
            throw .corruption(file: options.directory + "/" + ManifestStore.currentName, what: violation)
        }
        for (_, file) in version.allFiles {
            let size: UInt64
            do throws(FileError) { size = try options.fileSystem.size(file.path) } catch { throw file.failure(error) }
            try file.check(size: size)
        }
        let active = Memtable(
            id: 1,
            capacity: TabletOptions.memtableCapacity(sealedAt: options.memtableBytes),
            mark: contents.mark,
            lastSequence: contents.lastSequence,
            ledger: options.shared.memory,
            rewrittenPrefix: options.rewrittenPrefix
        )
        var state = BackgroundState(
            version: version,
            active: active,
            durableMark: contents.mark,
            durableSequence: contents.lastSequence,
            nextFileNumber: contents.nextFileNumber,
            identity: contents.identity,
            logNumber: contents.logNumber
        )
        state.cleaning.follow(contents.mark, after: 0)
        state.garbage.firstNewNumber = contents.nextFileNumber
        state.garbage.nextSurveyNanoseconds = options.clock.monotonicNanoseconds + options.reclaimAgeNanoseconds
        let manifest = ManifestStore(fileSystem: options.fileSystem, directory: options.directory)
        try manifest.start(number: manifestNumber, state: state.snapshotEdit(with: nil))
        removeUnlisted(options, version, manifestNumber)
        let tablet = Tablet(
            options: options,
            environment: environment,
            manifest: manifest,
            state: state,
            active: active,
            lastSequence: contents.lastSequence
        )
        tablet.log = try options.logProvider?.openLog(for: tablet, firstSegment: contents.logNumber)
        tablet.background.withLock { $0.isRecovering = false }
        tablet.scheduleWork()
        return tablet
    }

    /// Removes files that the manifest does not list, such as outputs of interrupted jobs and old MANIFESTs.
    ///
    /// Failures are ignored, because the next open retries.
    private static func removeUnlisted(_ options: TabletOptions, _ version: Version, _ manifestNumber: UInt64) {
        let live = Set(version.allFiles.map(\.file.metadata.name))
        guard let names = try? options.fileSystem.list(options.directory) else { return }
        for name in names where !live.contains(name) {
            let isTable = SSTableFormat.isTable(name)
            let isManifest = name.hasPrefix("MANIFEST-") && name != ManifestFormat.name(manifestNumber)
            if isTable || isManifest || name.hasSuffix(".new") {
                try? options.fileSystem.remove(options.directory + "/" + name)
            }
        }
    }

    private static func fileNumber(_ name: String) -> UInt64? {
        let number =
            SSTableFormat.isTable(name)
            ? UInt64(name.prefix { $0 != "." })
            : name.hasPrefix("MANIFEST-") ? UInt64(name.dropFirst("MANIFEST-".count)) : nil
        return number.flatMap { $0 <= ManifestFormat.fileNumberMax ? $0 : nil }
    }
}

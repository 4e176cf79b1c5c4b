import KVEnvironment

/// Creates the files of one flush or compaction, and removes them if the job fails.
final class JobFiles {
    private let environment: SSTableEnvironment
    private let options: CompactionOptions
    private let reason: SSTableReason
    private let job: UInt64
    private let makeNumber: () -> UInt64
    private let compressor = Compressor()
    private var names: [String] = []

    /// Whether the job's tables go to the last level that has any.
    var isBottom = false
    /// An optional pool whose idle threads help to compress blocks.
    var helpers: (any WorkerPool)?

    init(
        _ environment: SSTableEnvironment,
        _ options: CompactionOptions,
        reason: SSTableReason,
        job: UInt64,
        makeNumber: @escaping () -> UInt64
    ) {
        (self.environment, self.options, self.reason, self.job) = (environment, options, reason, job)
        self.makeNumber = makeNumber
    }

    var directory: String { environment.directory }

    /// Runs `body`, which writes and syncs the files, and then syncs the directory.
    func complete<R>(_ body: () throws(StorageError) -> R) throws(StorageError) -> R {
        do throws(StorageError) {
            let result = try body()
            if !names.isEmpty {
                do throws(FileError) { try environment.fileSystem.synchronizeDirectory(directory) } catch {
                    throw .file(error)
                }
            }
            return result
        } catch {
            names.forEach(environment.removeFile)
            throw error
        }
    }

    func makeTable(level: Int, codec: BlockCodec) throws(StorageError) -> SSTableBuilder {
        try makeBuilder(level: level, codec: codec, isValueFile: false)
    }

    func makeValueFile() throws(StorageError) -> SSTableBuilder {
        try makeBuilder(level: Version.valueLevel, codec: options.valueCodec, isValueFile: true)
    }

    private func makeBuilder(level: Int, codec: BlockCodec, isValueFile: Bool) throws(StorageError) -> SSTableBuilder {
        let number = makeNumber()
        let name = SSTableFormat.name(number, isValueFile: isValueFile)
        let file: any File
        do throws(FileError) {
            file = try environment.fileSystem.open(directory + "/" + name, .createNew)
        } catch { throw .file(error) }
        names.append(name)
        let hasRoom = environment.tableCache.hasRoomForWholeIndex(isBottom: isBottom || isValueFile)
        let settings = SSTableBuilder.Settings(
            number: number,
            uid: options.randomness.next(),
            createdMilliseconds: options.clock.wallMilliseconds,
            blockBytes: options.blockBytes,
            restartInterval: options.restartInterval,
            codec: codec,
            level: level,
            reason: reason,
            job: job,
            expiry: isValueFile ? nil : options.expiry,
            isValueFile: isValueFile,
            wholeIndexBytesMax: options.wholeIndexBytesMax.map { hasRoom ? $0 : 0 } ?? .max,
            partitionBytes: options.partitionBytes
        )
        return try SSTableBuilder(file, settings, compressor, helpers: helpers)
    }
}

extension SSTableEnvironment {
    /// Removes a table or a value file.
    ///
    /// Failures are ignored, because the next open removes all files that the manifest does not list.
    func removeFile(_ name: String) { try? fileSystem.remove(directory + "/" + name) }
}

import ArgumentParser
import KVBackup
import KVClient
import KVEnvironment
import KVInspection
import KVPosix
import KVRedisFormat
import KVRestore
import Synchronization

extension RDBTarget: ExpressibleByArgument {}

/// Writes an RDB file from a backup, which it first takes from the cluster unless one is given.
struct RDBExportRun: Sendable {
    enum Source: Sendable {
        case cluster(KVClient, isStale: Bool, timeout: Duration)
        case backup(path: String)
    }

    struct Summary: Encodable, Sendable {
        /// Keys that were written.
        var records: UInt64
        var bytes: UInt64
        var libraries: Int
        /// Function libraries that the target would refuse; nil if there are none.
        var skippedLibraries: [String]?
        var warnings: [String]

        /// Why the export is incomplete; nil if it is complete.
        var problem: String? {
            skippedLibraries.map {
                "left out the function libraries \($0.joined(separator: ", ")), because they use the name 'server', "
                    + "which only Valkey has; replace it with 'redis', and load them with FUNCTION LOAD"
            }
        }
    }

    let source: Source
    let target: RDBTarget
    let file: String
    let workDirectory: String?
    let names: NameRange

    /// Runs the export, and removes its temporary files, also after Ctrl-C.
    func run() async throws -> Summary {
        let (signals, result) = (StopSignals(), Handover())
        let isStopped: @Sendable () -> Bool = { signals.count > 0 }
        do {
            try await signals.run(cancellingIf: isStopped) {
                let summary = try await export { if isStopped() { throw CancellationError() } }
                result.summary.withLock { $0 = summary }
            }
        } catch  where !isStopped() {
            throw explained(error)
        } catch {
            // The interruption is reported below.
        }
        guard let summary = result.summary.withLock({ $0 }) else {
            throw CtlFailure(.error, "interrupted", "the export was interrupted, so \(loss)")
        }
        return summary
    }

    private final class Handover: Sendable {
        let summary = Mutex<Summary?>(nil)
    }

    private func export(checkSignals: @escaping () throws -> Void) async throws -> Summary {
        // Open the output first, so that a wrong path is reported before the download.
        let output = try ExportTarget(file)
        defer { output.close() }
        let name = (file == "-" ? "stdout" : fileName(of: file)) + ".kvctl-snapshot"
        let scratch = try ScratchFolder(PosixFileSystem(), (workDirectory ?? output.directory ?? ".") + "/" + name)
        defer { scratch.remove() }
        let export = try RDBExport(
            .system,
            from: try await backupPath(savingIn: scratch),
            scratch: scratch.path + "/shards",
            for: target,
            includes: names.contains
        )
        var line = ProgressLine()
        defer { line.end() }
        let outcome = try export.run(
            progress: { share, keys in
                try checkSignals()
                line.show(share: share, "\(keys) keys, \(sizeText(output.byteCount)) written")
            },
            output.append
        )
        try output.commit()
        let omission = export.manifest.hasEtcd ? EtcdKeyspaceCommand.omission : nil
        return Summary(
            records: outcome.keys,
            bytes: output.byteCount,
            libraries: outcome.libraries,
            skippedLibraries: outcome.skippedLibraries.isEmpty ? nil : outcome.skippedLibraries,
            warnings: [export.manifest.warning, omission, outcome.firstAmbiguousStream.map(warning(about:))].compactMap
            { $0 }
        )
    }

    private func backupPath(savingIn scratch: ScratchFolder) async throws -> String {
        switch source {
        case .backup(let path): return path
        case .cluster(let client, let isStale, let timeout):
            let saver = SnapshotSaver(repository: scratch.path, timeout: timeout, name: "backup", isStale: isStale)
            return try await saver.save(from: client).path
        }
    }

    private func warning(about stream: RedisKey) -> String {
        let advice =
            switch target {
            case .redis7: "Do not load this file into Redis 8.8 or later; export with --for redis-8 instead"
            case .redis8: "Load this file only into Redis 8.8 or later; for older releases, export with --for redis-7.4"
            case .valkey9: "Load this file only into Valkey 9.1 or later"
            }
        return "the stream '\(shownText(stream.name))' in database \(stream.database) has a value whose length old and "
            + "new servers encode differently, and a server can crash on the other form. \(advice)"
    }

    private var loss: String { file == "-" ? "the output is incomplete" : "\(file) was not written" }

    private var damageRemedy: String {
        if case .backup = source {
            "Use another backup"
        } else {
            "Check the nodes with 'kvctl alarm' and 'kvctl digest'"
        }
    }

    private func explained(_ error: any Error) -> any Error {
        switch error {
        case let error as FileError where error.reason == .locked:
            CtlFailure(.error, "busy", "another export uses \(parentDirectory(of: error.path)); wait until it ends")
        case let error as BackupError where error.kind == .damage:
            CtlFailure.corruption("\(error); \(loss). \(damageRemedy)")
        case let error as BackupError where error.kind != .file: error
        case is BackupError, is FileError:
            CtlFailure(
                .error,
                "cannot_write",
                "\(error); \(loss). An export needs writable space for the file and for a snapshot of the cluster; "
                    + "--work-dir puts the snapshot elsewhere"
            )
        default: error
        }
    }
}

/// The key names that `--prefix`, `--start` and `--end` select.
struct NameRange: Sendable {
    var prefix: [UInt8] = []
    var start: [UInt8] = []
    var end: [UInt8]?

    func contains(_ name: UnsafeRawBufferPointer) -> Bool {
        name.starts(with: prefix) && !name.lexicographicallyPrecedes(start)
            && end.map { name.lexicographicallyPrecedes($0) } != false
    }
}

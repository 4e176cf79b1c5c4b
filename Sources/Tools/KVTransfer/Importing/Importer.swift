import Dispatch
import FoundationEssentials
package import KVClient
package import NIOCore
import NIOPosix

/// Imports a file of records in constant memory, by pipelining `SET` commands to every endpoint.
///
/// One thread reads and parses. A second thread owns all state (`ImportLedger`, `ImportConnection`), and sends records
/// and handles replies in batches. A record counts as imported only once a node has acknowledged it.
///
/// After a retryable error or a lost connection, a record is resent on any connection. This is safe because `SET` and
/// `CollectionPart` are idempotent, provided that nobody else writes the same keys during the import.
///
/// Records with the same key are sent one at a time, in file order. However, pipelines use no sessions. A request from a
/// lost connection could take effect seconds later, and restore an older value of a repeated key.
///
/// A collection of several parts is acknowledged or refused as a whole.
///
/// A record that a node refuses is reported and skipped. After `giveUpAfter` without any acknowledgement, the import
/// stops and reports exactly which records are unacknowledged.
///
/// About once a second, the import syncs a checkpoint with a checksum to the state file. A resumed import skips the
/// records before the checkpoint.
package final class Importer: Sendable {
    let endpoints: [Endpoint]
    let options: ImportOptions
    let source: any ByteSource
    let group: any EventLoopGroup
    let progress: @Sendable (ImportProgress) -> Void
    let mailbox = Mailbox<ImportRun.Event>()

    /// Creates an import that sends its records to these endpoints.
    ///
    /// `progress` is called about every 100 ms, on the import's thread.
    package init(
        endpoints: [Endpoint],
        source: any ByteSource,
        options: ImportOptions,
        eventLoopGroup: (any EventLoopGroup)? = nil,
        progress: @escaping @Sendable (ImportProgress) -> Void = { _ in }
    ) {
        self.endpoints = endpoints
        self.source = source
        self.options = options
        self.progress = progress
        group = eventLoopGroup ?? MultiThreadedEventLoopGroup.singleton
    }

    /// Runs the import; if it is incomplete, the summary says which records are missing.
    /// - Throws: `ImportError` if nothing was sent, or if one of the import's own files cannot be written.
    package func run() async throws(ImportError) -> ImportSummary {
        let result: Result<ImportSummary, ImportError> = await withCheckedContinuation { continuation in
            DispatchQueue(label: "import").async { [self] in
                do throws(ImportError) {
                    var run = try ImportRun(self)
                    continuation.resume(returning: .success(try run.run()))
                } catch {
                    continuation.resume(returning: .failure(error))
                }
            }
        }
        return try result.get()
    }

    /// Stops sending as soon as possible; `run` then reports the unacknowledged records.
    package func stop(_ why: String = "stopped") {
        mailbox.post(.stop(why))
    }
}

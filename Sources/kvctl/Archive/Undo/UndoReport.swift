import KVBackup
import KVEnvironment
import KVPosix
import KVTransfer

/// The file with a line for each key that an undo has kept or could not write.
final class KeyList {
    private let file: any File
    private(set) var size: UInt64

    static func path(of ledger: UndoLedger, in folder: WorkFolder) -> String { "\(folder.path)/keys-\(ledger.id).tsv" }

    /// Opens or creates the file, and drops the lines of an unfinished batch.
    init(_ path: String, keeping bytes: UInt64) throws {
        let files = PosixFileSystem()
        file = try files.open(path, files.exists(path) ? .readWrite : .createNew)
        size = min(bytes, try file.size())
        try file.truncate(to: size)
    }

    func append(_ lines: String) throws {
        guard !lines.isEmpty else { return }
        let bytes = Array(lines.utf8)
        try bytes.withUnsafeBytes { try file.write($0, at: size) }
        try file.synchronize()
        size += UInt64(bytes.count)
    }

    /// The first complete lines within `bytes` of the file.
    static func head(of path: String, bytes: UInt64, linesMax: Int) throws -> [String] {
        guard bytes > 0 else { return [] }
        let file = try PosixFileSystem().open(path, .read)
        var head = [UInt8](repeating: 0, count: Int(min(bytes, 64 << 10)))
        let count = try head.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        let lines = head.prefix(count).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).dropLast()
        return lines.prefix(linesMax).map { String(decoding: $0, as: UTF8.self) }
    }
}

/// The result of an undo, or of its preview.
struct UndoReport: Encodable {
    private static let linesShownMax = 20

    private let source: String
    /// Nil if the backups could not be opened.
    private let time: String?
    private let beforeFlush: Bool
    private let dryRun: Bool
    private let restored: Int
    private let kept: Int
    /// The keys that a preview of `--replace` has found in the cluster; nil otherwise.
    private let replaced: Int?
    private let expired: Int
    private let refused: Int
    /// The first lines of the list.
    private let listed: [String]
    /// Nil if `listed` is the whole list.
    let listFile: String?
    var warnings: [String]

    init(_ request: UndoRequest, source: String, _ outcome: UndoRun.Outcome, list: String) throws {
        let counts = outcome.ledger.counts
        (self.source, time) = (source, outcome.timeMs.map(backupTimeText))
        (beforeFlush, dryRun) = (request.isBeforeFlush, request.isPreview)
        (restored, expired, refused) = (counts.restored, counts.expired, counts.refused)
        kept = request.replaces ? 0 : counts.existing
        replaced = request.replaces && request.isPreview ? counts.existing : nil
        listed = try KeyList.head(of: list, bytes: outcome.ledger.listBytes, linesMax: Self.linesShownMax)
        listFile = listed.count < counts.existing + counts.refused ? list : nil
        warnings = outcome.warnings
        if outcome.hasEtcd {
            warnings.append(
                "etcd keyspaces are not copied, and a flush does not delete them; 'kvctl snapshot drill' shows their"
                    + " earlier state"
            )
        }
    }

    /// Why an undo that ran to its end has not done its job; nil if it has.
    var failure: CtlFailure? {
        if refused > 0 {
            return .partial("\(counted(refused, "key")) could not be restored; the list gives the reasons")
        }
        guard restored + (replaced ?? 0) == 0 else { return nil }
        if kept > 0 {
            let remedy = "to get the old values, pass --replace, or --database and --into-database"
            return .notFound(
                "no key was restored, because the selected keys exist\(expired > 0 ? " or have expired" : ""); \(remedy)"
            )
        }
        if expired > 0 { return .notFound("no key was restored, because the selected keys have expired since") }
        return .notFound("no key matches at \(time ?? "that time"); check the time, --database, --prefix and --key")
    }

    func show(stoppedBy stop: CtlFailure?) throws {
        let failure = stop ?? failure
        try present(self, failure: failure) {
            if let time { write(text(at: time, isComplete: stop == nil)) }
            for warning in warnings { write("kvctl: warning: \(warning)\n", to: .standardError) }
            if let failure { write("kvctl: \(failure.message)\n", to: .standardError) }
        }
    }

    private func text(at time: String, isComplete: Bool) -> String {
        var rows = [(dryRun ? "would restore" : "restored", "\(restored)")]
        if let replaced { rows.append(("would replace", "\(replaced)")) }
        if replaced == nil { rows.append((dryRun ? "would keep" : "kept", "\(kept)")) }
        rows.append(("expired since", "\(expired)"))
        if refused > 0 { rows.append(("refused", "\(refused)")) }
        var text = "keys \(beforeFlush ? "before the flush of" : "as of") \(time), from \(source)"
        text += isComplete ? "\n" : ", so far\n"
        for (name, value) in rows { text += name + String(repeating: " ", count: 16 - name.count) + value + "\n" }
        if !listed.isEmpty { text += "\nOUTCOME\tDB\tKEY\n" + listed.map { $0 + "\n" }.joined() }
        if let listFile { text += "the full list is in \(listFile)\n" }
        return text + (dryRun ? "dry run: nothing was changed\n" : "")
    }
}

import Glibc
import KVBackup
import KVClient
import KVInspection
import KVObjectStore
import KVTransfer
import SystemPackage

/// A command's failure, with its exit code.
struct CtlFailure: Error {
    let exit: CtlExit
    let code: String
    let message: String

    init(_ exit: CtlExit, _ code: String, _ message: String) {
        self.exit = exit
        self.code = code
        self.message = message
    }

    init(_ error: any Error) {
        switch error {
        case let failure as CtlFailure: self = failure
        case let error as ClientError: self.init(client: error)
        case let error as BackupError: self.init(error)
        case let error as ObjectStoreError: self.init(store: error)
        case let error as ImportError:
            if case .cannotConnect = error {
                self.init(.cannotConnect, "cannot_connect", error.description)
            } else {
                self.init(.error, "import_failed", error.description)
            }
        case let error as RecordError: self.init(.error, "bad_record", error.description)
        default: self.init(.error, "error", "\(error)")
        }
    }

    static func partial(_ message: String) -> Self { Self(.partial, "partial", message) }
    static func unhealthy(_ message: String) -> Self { Self(.unhealthy, "unhealthy", message) }
    static func corruption(_ message: String) -> Self { Self(.corruption, "corruption", message) }
    static func notFound(_ message: String) -> Self { Self(.notFound, "not_found", message) }
    static func file(_ message: String) -> Self { Self(.error, "file", message) }
    /// The arguments are well-formed, but cannot be carried out.
    static func badRequest(_ message: String) -> Self { Self(.error, "bad_request", message) }
    static func usage(_ message: String) -> Self { Self(.usage, "bad_request", message) }
    /// kvctl has stopped waiting for a change that continues without it.
    static func unfinished(_ message: String) -> Self { Self(.partial, "timeout", message) }

    /// Lists what a result lacks; nil if it lacks nothing.
    static func partial(ifAny gaps: [String]) -> Self? { gaps.isEmpty ? nil : partial(gaps.joined(separator: "; ")) }

    /// The advice for connection errors.
    static let connectRemedy = "start a node there, or pass other addresses with --endpoints and --http-endpoints"

    /// The advice for missing credentials.
    private static let credentialsRemedy = "log in with --user and --password-file, or use a context"

    private init(client error: ClientError) {
        switch error {
        case .cannotConnect:
            self.init(.cannotConnect, "cannot_connect", "\(error.description); \(Self.connectRemedy)")
        case .unknownOutcome: self.init(.outcomeUnknown, "unknown_outcome", error.description)
        case .invalidArgument: self.init(.usage, "bad_request", error.description)
        case .unavailable: self.init(.error, "unavailable", error.description)
        case .timedOut: self.init(.error, "timeout", error.description)
        case .rejected("NOAUTH", _), .httpStatus(401, _):
            let cause = error.description.dropLast(error.description.hasSuffix(".") ? 1 : 0)
            self.init(.notAuthorised, "not_authorised", "\(cause); \(Self.credentialsRemedy)")
        case .rejected(let code, _) where code == "NOPERM" || code == "WRONGPASS":
            self.init(.notAuthorised, "not_authorised", error.description)
        case .httpStatus(403, _): self.init(.notAuthorised, "not_authorised", error.description)
        case .rejected(let code, _): self.init(.error, code.lowercased(), error.description)
        case .httpStatus(404, let text): self.init(.notFound, "not_found", text)
        case .httpStatus(409, let text) where ObjectStoreError.isAboutKey(text):
            self.init(.notAuthorised, "wrong_key", String(text.trimmingPrefix("conflict: ")))
        case .httpStatus(409, let text): self.init(.notFound, "conflict", text)
        case .httpStatus(400, let text): self.init(.usage, "bad_request", text)
        case .httpStatus(503, let text): self.init(.error, "unavailable", text)
        default: self.init(.error, "error", error.description)
        }
    }
}

/// Escapes terminal control characters, except for line feeds and tabs.
func harmlessText(_ text: String) -> String {
    func isObeyed(_ scalar: Unicode.Scalar) -> Bool {
        (scalar.value < 0x20 && scalar != "\n" && scalar != "\t") || (0x7f..<0xa0).contains(scalar.value)
    }
    guard text.unicodeScalars.contains(where: isObeyed) else { return text }
    return text.unicodeScalars.map { isObeyed($0) ? escapedText(Array($0.utf8)) : String($0) }.joined()
}

/// Writes text with control characters escaped, because it may quote names and messages from the cluster.
func write(_ text: String, to file: FileDescriptor = .standardOutput) {
    write(Array(harmlessText(text).utf8), to: file)
}

/// Writes raw bytes; exits silently if that fails, for example on a closed pipe.
func write(_ bytes: [UInt8], to file: FileDescriptor = .standardOutput) {
    do {
        try file.writeAll(bytes)
    } catch {
        exit(CtlExit.error.rawValue)
    }
}

/// Prints a table; the columns named in `right` are right-aligned.
func writeTable(_ titles: [String], _ rows: [[String]], right: Set<String>) {
    write(tableText(titles, rows, right: right))
}

/// The text that `writeTable` writes.
func tableText(_ titles: [String], _ rows: [[String]], right: Set<String>) -> String {
    columnLines([titles] + rows, isRight: { right.contains(titles[$1]) }).map { $0 + "\n" }.joined()
}

/// A number with its noun, as in "1 node" and "2 nodes".
func counted(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }

/// Formats a fraction as a percentage, capped at 100%.
func percentText(_ share: Double) -> String { "\(Int(min(1, share) * 100))%" }

var isTerminal: Bool { isatty(STDOUT_FILENO) == 1 }

/// Formats a byte count with a binary unit.
func sizeText(_ bytes: UInt64) -> String {
    if bytes < 10 << 10 { return "\(bytes) B" }
    if bytes < 10 << 20 { return "\(bytes >> 10) KiB" }
    return bytes < 10 << 30 ? "\(bytes >> 20) MiB" : "\(bytes >> 30) GiB"
}

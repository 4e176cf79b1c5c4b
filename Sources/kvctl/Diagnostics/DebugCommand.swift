import ArgumentParser
import FoundationEssentials
import KVClient
import KVEnvironment
import SystemPackage

struct DebugCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "debug",
        abstract: "Collect diagnostics for a bug report.",
        subcommands: [DebugBundle.self]
    )
}

private struct DebugBundle: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bundle",
        abstract: "Save diagnostics from all nodes in a tar file, without secrets or stored values.",
        discussion: """
            The bundle holds each node's status, readiness, metrics, settings, members, placement, slow requests and \
            log level. It holds no users or tokens, and no keys unless you pass --with-keys. Log files are included only if you \
            add them with --log. Anything in them that looks like a password or token is redacted.
            """
    )
    @OptionGroup var global: GlobalOptions
    @Option(
        name: .customLong("to"),
        help: ArgumentHelp("Write the bundle to this file.", valueName: "file.tar"),
        completion: .file()
    )
    var path: String?
    @Option(help: ArgumentHelp("Add this log file to the bundle.", valueName: "file"), completion: .file())
    var log: [String] = []
    @Flag(help: "Include the keys of slow requests.") var withKeys = false

    private static let pages: [(name: String, path: String)] = [
        ("status.json", "/status"), ("readyz.json", "/readyz"), ("metrics.txt", "/metrics"),
        ("config.json", "/admin/v1/config"), ("members.json", "/admin/v1/members"),
        ("slow-requests.json", "/admin/v1/slow-requests"), ("log-level.json", "/admin/v1/log-level"),
        ("placement.json", "/admin/v1/placement"),
    ]
    private static let logBytesMax = 16 << 20

    private struct Payload: Encodable {
        let file: String
        let bytes: Int
        let entries: [String]
        let missing: [String]
    }

    func run() async throws {
        try await global.performOverHTTP { session in
            var tar = TarWriter()
            var entries: [String] = []
            var missing: [String] = []
            func add(_ name: String, _ bytes: [UInt8]) {
                tar.add("kvctl-debug/\(name)", bytes)
                entries.append(name)
            }
            // Fetch the pages in parallel, so that a hung node costs only one timeout.
            let fetched = try await Self.pages.map(inParallel: .max) { await session.client.pages($0.path) }
            for ((name, path), answers) in zip(Self.pages, fetched) {
                for answer in answers {
                    let folder = answer.endpoint.description.map { $0 == ":" || $0 == "[" || $0 == "]" ? "_" : $0 }
                    switch answer.result {
                    case .success(let bytes):
                        let isSlow = name == "slow-requests.json"
                        add("\(String(folder))/\(name)", isSlow && !withKeys ? Self.withoutKeys(bytes) : bytes)
                    case .failure(let error): missing.append("\(answer.endpoint)\(path): \(error)")
                    }
                }
            }
            guard !entries.isEmpty else {
                throw CtlFailure(.cannotConnect, "cannot_connect", missing.first ?? "no node was asked")
            }
            for file in log {
                guard let data = FileManager.default.contents(atPath: file) else {
                    missing.append("\(file) cannot be read")
                    continue
                }
                let text = Secrets.blotted(String(decoding: data.suffix(Self.logBytesMax), as: UTF8.self))
                add("logs/\(file.split(separator: "/").joined(separator: "_"))", Array(text.utf8))
            }
            add("missing.txt", Array((missing.joined(separator: "\n") + "\n").utf8))
            let target = path ?? "kvctl-debug-\(Int(Date().timeIntervalSince1970)).tar"
            let bytes = tar.finished()
            guard
                FileManager.default.createFile(
                    atPath: target,
                    contents: Data(bytes),
                    attributes: [.posixPermissions: 0o600]
                )
            else { throw CtlFailure.file("\(target) cannot be written") }
            let payload = Payload(file: target, bytes: bytes.count, entries: entries, missing: missing)
            try present(payload, failure: .partial(ifAny: missing)) {
                write("\(target): \(entries.count) files, \(sizeText(UInt64(bytes.count)))\n")
                for text in missing { write("missing: \(text)\n", to: .standardError) }
            }
        }
    }

    private static func withoutKeys(_ bytes: [UInt8]) -> [UInt8] {
        guard case .object(var root)? = try? JSONDecoder().decode(DataNode.self, from: Data(bytes)),
            case .list(let requests)? = root["slowRequests"]
        else { return Array("omitted: the node's response could not be parsed\n".utf8) }
        root["slowRequests"] = .list(
            requests.map { request in
                guard case .object(var members) = request else { return .null }
                if case .text(let key)? = members["key"] { members["key"] = .text("(\(key.utf8.count) characters)") }
                return .object(members)
            }
        )
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        // Encoding cannot fail, because the values were decoded from JSON.
        return (try? encoder.encode(DataNode.object(root))).map { Array($0) } ?? []
    }
}

/// Builds a tar archive (POSIX ustar) of regular files in memory.
struct TarWriter {
    private var bytes: [UInt8] = []

    /// Appends a file.
    ///
    /// The name must be ASCII, and only its last 100 characters are kept.
    mutating func add(_ name: String, _ content: [UInt8]) {
        var header = [UInt8](repeating: 0, count: 512)
        func put(_ text: String, at offset: Int, _ count: Int) {
            for (index, byte) in text.utf8.prefix(count).enumerated() { header[offset + index] = byte }
        }
        func octal(_ number: Int, at offset: Int, _ count: Int) {
            let digits = String(number, radix: 8)
            put(String(repeating: "0", count: max(0, count - 1 - digits.count)) + digits, at: offset, count - 1)
        }
        put(String(name.suffix(100)), at: 0, 100)
        octal(0o600, at: 100, 8)
        octal(0, at: 108, 8)
        octal(0, at: 116, 8)
        octal(content.count, at: 124, 12)
        octal(0, at: 136, 12)
        put(String(repeating: " ", count: 8), at: 148, 8)
        put("0", at: 156, 1)
        put("ustar", at: 257, 5)
        put("00", at: 263, 2)
        let sum = header.reduce(0) { $0 + Int($1) }
        let digits = String(sum, radix: 8)
        put(String(repeating: "0", count: max(0, 6 - digits.count)) + digits, at: 148, 6)
        header[154] = 0
        header[155] = 0x20
        bytes += header + content
        bytes += [UInt8](repeating: 0, count: (512 - content.count % 512) % 512)
    }

    /// Returns the archive, terminated by two empty blocks.
    func finished() -> [UInt8] { bytes + [UInt8](repeating: 0, count: 1_024) }
}

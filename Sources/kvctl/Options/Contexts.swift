import ArgumentParser
import FoundationEssentials
import Glibc
import KVBase
import KVTransfer
import SystemPackage

/// The named clusters in kvctl's configuration file.
///
/// The file holds no secrets; it only names the files or variables that contain them. It must still be private, because
/// anyone who can change an address in it could capture the password.
struct Contexts: Codable, Equatable {
    struct Context: Codable, Equatable {
        /// RESP addresses, as `--endpoints` takes them.
        var endpoints: String?
        /// HTTP addresses, as `--http-endpoints` takes them.
        var httpEndpoints: String?
        /// The file of trusted CA certificates.
        var ca: String?
        /// Whether to use TLS even without `ca`.
        var tls: Bool?
        var user: String?
        /// The file whose first line is the password, or a token if there is no user.
        var passwordFile: String?
        /// The environment variable that holds the password or token.
        var passwordVariable: String?
    }

    /// The context that is used if none is named.
    var current: String?
    var contexts: [String: Context] = [:]

    /// Where the file is: $KVCTL_CONFIG, else kvctl/config.json in $XDG_CONFIG_HOME or ~/.config.
    static var path: String {
        let environment = ProcessInfo.processInfo.environment
        if let path = environment["KVCTL_CONFIG"], !path.isEmpty { return path }
        let home = environment["HOME"] ?? "."
        let folder = environment["XDG_CONFIG_HOME"].flatMap { $0.isEmpty ? nil : $0 } ?? "\(home)/.config"
        return "\(folder)/kvctl/config.json"
    }

    /// Reads the configuration file; the result is empty if the file does not exist.
    static func read(_ path: String = path) throws -> Contexts {
        guard FileManager.default.fileExists(atPath: path) else { return Contexts() }
        try requirePrivate(path)
        let text = try givenText(path)
        if let mistake = jsonMistake(in: text) { throw ValidationError("\(path): \(mistake)") }
        let data = Data(text.utf8)
        do {
            try checkNames(data)
            return try JSONDecoder().decode(Contexts.self, from: data)
        } catch let error as ValidationError {
            throw ValidationError("\(path): \(error.message)")
        } catch {
            throw ValidationError("\(path) is not a valid kvctl configuration: \(error)")
        }
    }

    /// Replaces the file, making it readable only by its owner.
    func write(_ path: String = path) throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        let data = try encoder.encode(self) + Data("\n".utf8)
        let folder = URL(fileURLWithPath: path).deletingLastPathComponent().path
        try FileManager.default.createDirectory(
            atPath: folder,
            withIntermediateDirectories: true,
            attributes: [.posixPermissions: 0o700]
        )
        // Write a temporary file and rename it, so that readers never see a partial file.
        let fresh = "\(path).\(getpid())"
        let descriptor = open(fresh, O_WRONLY | O_CREAT | O_EXCL, 0o600)
        guard descriptor >= 0 else { throw CtlFailure.file("\(fresh): \(String(cString: strerror(errno)))") }
        let file = FileDescriptor(rawValue: descriptor)
        try file.closeAfter {
            try file.writeAll(data)
            try file.synchronize()
        }
        guard rename(fresh, path) == 0 else {
            throw CtlFailure.file("\(path): \(String(cString: strerror(errno)))")
        }
    }

    static func check(name: String) throws {
        guard !name.isEmpty, name.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw ValidationError("invalid context name '\(name)'; use printable ASCII without spaces")
        }
    }

    /// Rejects unknown fields, so that a misspelt setting is not silently ignored.
    private static func checkNames(_ data: Data) throws {
        guard case .object(let root) = try JSONDecoder().decode(DataNode.self, from: data) else {
            throw ValidationError("expected an object with current and contexts")
        }
        try check(root.keys, against: ["current", "contexts"], in: "the file")
        guard case .object(let contexts)? = root["contexts"] else { return }
        let known: Set = [
            "endpoints", "httpEndpoints", "ca", "tls", "user", "passwordFile", "passwordVariable",
        ]
        for (name, context) in contexts {
            guard case .object(let members) = context else {
                throw ValidationError("context '\(name)' is not a JSON object")
            }
            try check(members.keys, against: known, in: "context '\(name)'")
        }
    }

    private static func check(
        _ names: Dictionary<String, DataNode>.Keys,
        against known: Set<String>,
        in location: String
    ) throws {
        guard let unknown = names.ordered().first(where: { !known.contains($0) }) else { return }
        throw ValidationError(
            "\(location) has the unknown field '\(unknown)'; expected one of \(known.ordered().joined(separator: ", "))"
        )
    }

    /// Refuses a file that others may read or write.
    static func requirePrivate(_ path: String) throws {
        var status = stat()
        guard stat(path, &status) == 0 else { throw ValidationError("\(path): \(String(cString: strerror(errno)))") }
        guard status.st_mode & 0o077 == 0 else {
            let mode = String(status.st_mode & 0o777, radix: 8)
            throw ValidationError("\(path) is accessible to other users (mode \(mode)); run chmod 600 \(path)")
        }
    }

    /// The context that a command uses, if any.
    ///
    /// If addresses are given, only an explicitly named context applies. This keeps the default context's password from
    /// reaching other nodes.
    static func chosen(_ named: String?, addressesAreGiven: Bool) throws -> (name: String, context: Context)? {
        if named == nil, addressesAreGiven { return nil }
        let all = try read()
        let variable = ProcessInfo.processInfo.environment["KVCTL_CONTEXT"].flatMap { $0.isEmpty ? nil : $0 }
        guard let name = named ?? variable ?? all.current else { return nil }
        guard let context = all.contexts[name] else {
            let known = all.contexts.keys.ordered().joined(separator: ", ")
            throw ValidationError(
                "there is no context '\(name)' in \(path)\(known.isEmpty ? "" : "; the contexts are \(known)")"
            )
        }
        return (name, context)
    }
}

import KVBase
import KVText

/// An access key, which no description or reflection shows.
package struct S3Credentials: Sendable, Equatable, CustomStringConvertible, CustomReflectable {
    let keyID: String
    let secret: String
    let sessionToken: String?

    package var description: String { "S3 credentials" }
    package var customMirror: Mirror { Mirror(self, children: []) }

    /// Picks the credentials from variables with lowercase names; `source` names them in messages.
    init(_ values: [String: String], source: String) throws(ObjectStoreError) {
        guard let keyID = values["aws_access_key_id"], let secret = values["aws_secret_access_key"] else {
            let name = values["aws_access_key_id"] == nil ? "AWS_ACCESS_KEY_ID" : "AWS_SECRET_ACCESS_KEY"
            throw ObjectStoreError(.refused, "\(source) has no \(name); add it, because S3 needs an access key")
        }
        self.keyID = keyID
        self.secret = secret
        sessionToken = values["aws_session_token"] ?? values["aws_security_token"]
        guard (keyID + (sessionToken ?? "")).utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
            throw ObjectStoreError(.refused, "\(source) has a space or a non-ASCII character in a key; copy it again")
        }
    }

    /// Reads AWS's credentials format, or `NAME=value` lines as for a shell or systemd.
    package init(file contents: [UInt8], path: String, profile: String?) throws(ObjectStoreError) {
        var profiles: [String: [String: String]] = [:]
        var section = "default"
        let text: String
        do { text = try TextDecoder.text(of: contents) } catch { throw ObjectStoreError(.invalid, "\(path): \(error)") }
        for line in text.split(whereSeparator: \.isNewline) {
            let line = line.trimmed
            if line.hasPrefix("[") {
                let name = line.dropFirst().prefix { $0 != "]" }.trimmed
                section = name.dropping("profile ")?.trimmed ?? name
            } else if !line.hasPrefix("#"), !line.hasPrefix(";"), let equals = line.firstIndex(of: "=") {
                let name = (line[..<equals].dropping("export ") ?? String(line[..<equals])).trimmed.lowercased()
                let value = Self.unquoted(line[equals...].dropFirst().trimmed)
                if !value.isEmpty { profiles[section, default: [:]][name] = value }
            }
        }
        let only = profile == nil && profiles.count == 1 ? profiles.first?.value : nil
        guard let values = profiles[profile ?? "default"] ?? only ?? (profiles.isEmpty ? [:] : nil) else {
            throw ObjectStoreError(
                .refused,
                "the credentials file \(path) has no profile [\(profile ?? "default")]; choose one with --s3-profile"
            )
        }
        try self.init(values, source: "the credentials file \(path)")
    }

    /// Removes quotes, or else a trailing comment.
    private static func unquoted(_ value: String) -> String {
        if let quote = value.first, quote == "\"" || quote == "'", let end = value.dropFirst().lastIndex(of: quote) {
            return String(value[..<end].dropFirst())
        }
        let comment = zip(value.indices, value.dropFirst()).first { value[$0].isWhitespace && "#;".contains($1) }
        return value[..<(comment?.0 ?? value.endIndex)].trimmed
    }

    /// Removes the credentials from a server's text, which may repeat the request.
    func redacted(_ text: String) -> String {
        [sessionToken, secret, keyID].compactMap { $0 }.reduce(text) { $0.replacing($1, with: "(hidden)") }
    }
}

/// Where the credentials come from; an instance's metadata service is never asked.
enum CredentialSource: Sendable {
    case fixed(S3Credentials)
    /// The file is read for each request, so that rotated credentials apply immediately.
    case file(path: String, profile: String?)

    init(_ destination: Destination, environment: [String: String]) async throws(ObjectStoreError) {
        let hasVariables = environment["AWS_ACCESS_KEY_ID"] != nil || environment["AWS_SECRET_ACCESS_KEY"] != nil
        if hasVariables, destination.credentialsFile == nil, destination.profile == nil {
            let values = Dictionary(environment.map { ($0.key.lowercased(), $0.value) }) { first, _ in first }
            self = .fixed(try S3Credentials(values, source: "the environment"))
            return
        }
        let named = destination.credentialsFile ?? environment["AWS_SHARED_CREDENTIALS_FILE"]
        let profile = destination.profile ?? (destination.credentialsFile == nil ? environment["AWS_PROFILE"] : nil)
        let none = ObjectStoreError(
            .refused,
            "there are no credentials for \(destination.location); give a file with --s3-credentials,"
                + " or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
        )
        guard let path = named ?? environment["HOME"].map({ $0 + "/.aws/credentials" }) else { throw none }
        let file: (bytes: [UInt8], isRegular: Bool)
        do { file = try await FileTransfer.readSettings(path) } catch { throw named == nil ? none : error }
        let credentials = try S3Credentials(file: file.bytes, path: path, profile: profile)
        // A pipe can be read only once.
        self = file.isRegular ? .file(path: path, profile: profile) : .fixed(credentials)
    }

    func current() async throws(ObjectStoreError) -> S3Credentials {
        switch self {
        case .fixed(let credentials): credentials
        case .file(let path, let profile):
            try await S3Credentials(file: FileTransfer.readSettings(path).bytes, path: path, profile: profile)
        }
    }
}

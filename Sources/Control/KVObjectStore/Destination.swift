import FoundationEssentials

/// Where backups are kept, and how to reach them.
///
/// It holds the paths of secrets and never the secrets, so it may be stored and shown.
package struct Destination: Codable, Sendable, Equatable, CustomStringConvertible {
    /// Whether a request names the bucket in its path or in its host name.
    package enum Addressing: String, Codable, Sendable, CaseIterable {
        case path
        case virtual
    }

    /// An absolute folder or `s3://bucket/prefix`, without a trailing slash.
    package let location: String
    /// The URL of the S3 server; nil for the environment's, or else AWS.
    package var endpoint: String?
    package var region: String?
    package var addressing: Addressing?
    package var caFile: String?
    package var credentialsFile: String?
    package var profile: String?
    package var keyFile: String?

    /// Checks the arguments, and makes relative paths absolute.
    package init(
        _ location: String,
        endpoint: String? = nil,
        region: String? = nil,
        addressing: Addressing? = nil,
        caFile: String? = nil,
        credentialsFile: String? = nil,
        profile: String? = nil,
        keyFile: String? = nil
    ) throws(ObjectStoreError) {
        self.location = try Self.normalized(location.trimmed)
        if let endpoint { self.endpoint = try S3Endpoint(endpoint).url }
        if let region { self.region = try S3Address.checked(region: region) }
        self.addressing = addressing
        self.caFile = caFile.map(Self.absolute)
        self.credentialsFile = credentialsFile.map(Self.absolute)
        self.profile = profile
        self.keyFile = keyFile.map(Self.absolute)
        guard isFolder, addressing != nil || (endpoint ?? region ?? caFile ?? credentialsFile ?? profile) != nil else {
            return
        }
        throw ObjectStoreError(
            .invalid,
            "\(self.location) is a folder, but S3 options were given; write a bucket as s3://BUCKET/PREFIX"
        )
    }

    package var isFolder: Bool { location.hasPrefix("/") }
    package var folder: String? { isFolder ? location : nil }
    package var description: String { endpoint.map { "\(location) at \($0)" } ?? location }

    /// Whether the destination is this folder, or lies below it; symbolic links are not followed.
    package func isInside(_ folder: String) -> Bool { (location + "/").hasPrefix(Self.absolute(folder) + "/") }

    /// Reads the key, the CA and the credentials, without contacting the storage.
    ///
    /// The store pools its connections, so keep it for further calls.
    package func open(
        environment: [String: String] = ProcessInfo.processInfo.environment,
        limits: S3Limits = S3Limits()
    ) async throws(ObjectStoreError) -> any ObjectStore {
        var key: EncryptionKey?
        if let keyFile { key = try await EncryptionKey(file: FileTransfer.readSettings(keyFile).bytes, path: keyFile) }
        if isFolder { return EncryptedStore(FolderStore(location), key: key) }
        // Unit files and manifests often set a variable to nothing.
        let environment = environment.mapValues(\.trimmed).filter { !$0.value.isEmpty }
        let client = try await S3Client(
            S3Address(self, environment: environment),
            credentials: CredentialSource(self, environment: environment),
            transport: S3Transport(caFile: caFile ?? environment["AWS_CA_BUNDLE"], limits: limits),
            limits: limits
        )
        return EncryptedStore(S3Store(client), key: key)
    }

    private static func normalized(_ text: String) throws(ObjectStoreError) -> String {
        if text.dropping("s3:") != nil { return try S3Location(text).description }
        var path = text
        if text.dropping("file:") != nil {
            guard let url = URL(string: text), ["", "localhost"].contains(url.host() ?? ""), url.path.hasPrefix("/"),
                url.query() == nil, url.fragment() == nil
            else {
                throw ObjectStoreError(.invalid, "the destination is not a local file URL; write file:///FOLDER")
            }
            path = url.path
        } else if text.prefix(while: { $0 != "/" }).hasSuffix(":") {
            // Do not quote the text in the error, because a URL may contain a password.
            throw ObjectStoreError(
                .invalid,
                "the destination is neither a folder nor s3://BUCKET/PREFIX; give a server's URL with --s3-endpoint"
            )
        }
        guard !path.isEmpty, !path.utf8.contains(0), absolute(path) != "/" else {
            throw ObjectStoreError(.invalid, "the destination names no folder; give a folder or s3://BUCKET/PREFIX")
        }
        return absolute(path)
    }

    /// Leaves symbolic links unresolved, because the path may be meant for other hosts.
    private static func absolute(_ path: String) -> String {
        var parts: [Substring] = []
        let whole = path.hasPrefix("/") ? path : "\(FileManager.default.currentDirectoryPath)/\(path)"
        for part in whole.split(separator: "/") where part != "." {
            if part == ".." { _ = parts.popLast() } else { parts.append(part) }
        }
        return "/" + parts.joined(separator: "/")
    }
}

package struct ObjectStoreError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Kind: String, Sendable, Codable, CaseIterable {
        /// The object does not exist, although its folder or bucket does.
        case notFound
        /// `putIfAbsent` found the name taken.
        case exists
        /// The credentials are missing, wrong or expired, or lack a permission.
        case refused
        /// The bucket or the folder does not exist.
        case missingBucket
        /// The disk or the quota is exhausted.
        case full
        /// The storage is down or too slow; a later attempt may succeed.
        case unavailable
        /// The object is not what was written.
        case damaged
        /// The storage works, but cannot supply this object, for example because the object is archived.
        case unreadable
        /// The object was written with another key, or without one.
        case wrongKey
        /// The object is encrypted, and no key was given.
        case missingKey
        /// The destination, a file that it names, or the request is wrong.
        case invalid
        /// A file on this host cannot be read or written.
        case localFile
        case cancelled
    }

    /// The advice in each message of the kinds `wrongKey` and `missingKey`.
    enum KeyRemedy: String, CaseIterable {
        case omit = "omit --key-file, or use another destination"
        case replace = "give --key-file the file that the backup was written with"
        case give = "give its key with --key-file"
    }

    package let kind: Kind
    /// A message that names the failed operation and the remedy, and never contains a credential or a key.
    package let description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// Restores the type of an error that has passed through an untyped `throws`.
    package init(_ error: any Error) {
        self = error as? Self ?? (error is CancellationError ? .cancelled : Self(.unavailable, "\(error)"))
    }

    /// Whether a message that a node has passed on, without its kind, reports a wrong or missing key.
    package static func isAboutKey(_ message: String) -> Bool {
        KeyRemedy.allCases.contains { message.contains($0.rawValue) }
    }

    package static let cancelled = Self(.cancelled, "the operation was cancelled")

    package static func notFound(_ name: String, in location: String) -> Self {
        Self(.notFound, "\(location)/\(name) does not exist; check the destination, and whether the object was deleted")
    }

    package static func exists(_ name: String, in location: String) -> Self {
        Self(.exists, "\(location)/\(name) already exists; check whether another writer uses this destination")
    }

    package static func damaged(_ name: String, in location: String, _ reason: String) -> Self {
        Self(.damaged, "\(location)/\(name) is damaged: \(reason); replace it from a copy, or use another backup")
    }
}

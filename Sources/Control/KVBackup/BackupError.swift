import KVEnvironment

package struct BackupError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Kind: Sendable, Equatable {
        /// The request is invalid or impossible.
        case usage
        case file
        /// The backup is corrupt.
        case damage
    }

    package let kind: Kind
    /// A message that names the failed operation and the remedy.
    package let description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    init(_ error: FileError) { self.init(.file, "\(error)") }
}

/// Why a file cannot be read as a snapshot; the description continues a sentence that starts with the file's name.
package enum EtcdSnapshotError: Error, Equatable, Sendable, CustomStringConvertible {
    case empty
    /// The file is compressed or is an archive; `command` unpacks it.
    case packed(format: String, command: String)
    /// The file is something else, as described.
    case foreign(String)
    case unsupported(String)
    /// `expected` is a lower bound.
    case truncated(size: Int, expected: Int)
    case wrongHash
    case damaged(String)
    /// One of the two meta pages is damaged, and the other may describe an older state.
    case damagedMetaPage
    case changed

    private static let remedy = "copy it again, or use another snapshot"

    package var description: String {
        switch self {
        case .empty: "is empty, or is a pipe; pass a regular file that 'etcdctl snapshot save' wrote"
        case .packed(let format, let command): "is a \(format) file; unpack it first with '\(command)'"
        case .foreign(let what): "is \(what); pass a file of 'etcdctl snapshot save', or a copy of member/snap/db"
        case .unsupported(let what): "\(what), which kv cannot read; import from the running etcd with --from"
        case .truncated(let size, let expected):
            "is truncated: it has \(size) of at least \(expected) bytes; \(Self.remedy)"
        case .wrongHash: "is damaged: its content does not match the SHA-256 hash at its end; \(Self.remedy)"
        case .damaged(let what): "is damaged: \(what); \(Self.remedy)"
        case .damagedMetaPage:
            "has a damaged meta page, and its other meta page may lack the last writes; use another copy, or accept"
                + " that with --force"
        case .changed: "changed while it was read; stop etcd before you copy its database, or save a snapshot"
        }
    }
}

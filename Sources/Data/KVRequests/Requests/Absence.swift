/// The version that WATCH gets for an absent key: the shard's revision at that read, with the highest bit set.
///
/// No row has such a version, so a `check` of it fails when an entry is applied, in every release. Only the leader
/// executor and the coordinator can find that the key has stayed absent. See docs/design/core.md, "Watching absent keys".
package enum Absence {
    private static var bit: UInt64 { 1 << 63 }

    package static func version(at revision: UInt64) -> UInt64 { revision | bit }

    /// The revision at which the key was absent; nil if `version` is an ordinary version.
    package static func revision(in version: UInt64) -> UInt64? { version < bit ? nil : version - bit }
}

extension Request {
    /// If this is a `check` of an `Absence`, the revision since which the key must have been absent.
    package var absenceRevision: UInt64? {
        if case .check(.version(let version)) = body { Absence.revision(in: version) } else { nil }
    }
}

/// The numbers that say which formats a cluster may write; see docs/formats/versions.md.
package enum FeatureLevel {
    /// The lowest level at which a node serves keys, and that its peers must support.
    package static let floor: UInt32 = 14
    /// The highest level that this release supports.
    package static let newest: UInt32 = 14

    // The log of group 0 may hold commands from a lower level, which must apply as they did then.

    package static let changes: UInt32 = 6
    /// Eviction, and the rules of Redis's ACLs.
    package static let installations: UInt32 = 9
    /// Persisted settings, scheduled backups and the right to back up.
    package static let operations: UInt32 = 10
    package static let splits: UInt32 = 11
    package static let colonsInUserNames: UInt32 = 13
    /// Standby zones, and preferred zones for leaders.
    package static let zoneRoles: UInt32 = 13
    /// A standby's horizon and kept tablets.
    package static let commonCuts: UInt32 = 14
}

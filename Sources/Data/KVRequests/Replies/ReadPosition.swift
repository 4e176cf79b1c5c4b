package import KVBase

/// The state that a read saw: a group's data after the entry at `index`.
package struct ReadPosition: Equatable, Sendable {
    package let group: GroupID
    package let index: LogIndex

    package init(group: GroupID, index: LogIndex) { (self.group, self.index) = (group, index) }

    /// Whether this state is known to be no older than `other`; the states of different groups cannot be compared.
    package func includes(_ other: ReadPosition) -> Bool { group == other.group && index >= other.index }
}

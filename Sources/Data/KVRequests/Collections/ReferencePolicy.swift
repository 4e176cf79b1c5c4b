/// How the removal of a stream's entry treats the consumer groups that still refer to the entry.
///
/// A group refers to an entry until it has delivered and acknowledged that entry.
package enum ReferencePolicy: Sendable {
    /// KEEPREF: removes the entry, which stays pending in its groups.
    case keepReferences
    /// DELREF: removes the entry, also from the pending entries of all groups.
    case deleteReferences
    /// ACKED: removes the entry only if no group refers to it.
    case onlyAcknowledged

    /// Parses an option; nil if the word names no policy.
    package init?(_ word: UnsafeRawBufferPointer) {
        if isWord(word, "KEEPREF") {
            self = .keepReferences
        } else if isWord(word, "DELREF") {
            self = .deleteReferences
        } else if isWord(word, "ACKED") {
            self = .onlyAcknowledged
        } else {
            return nil
        }
    }
}

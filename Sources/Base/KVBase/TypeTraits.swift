/// The parts and the order of a data type's elements.
///
/// Code that handles values of any type asks these traits, and does not compare types. A new type then works wherever
/// its traits are known, instead of being missed silently. The server and the client library share these descriptions.
package struct TypeTraits: Sendable {
    /// Each member occurs once, and can be looked up by its bytes.
    package private(set) var hasDistinctMembers = false
    /// Each member is a field, which has a value and can expire.
    package private(set) var hasFields = false
    /// Each member has a score, by which the members are ordered.
    package private(set) var hasScores = false
    /// The elements stay where they were inserted, and may repeat.
    package private(set) var isPositional = false
    /// Each element is an encoded entry of a stream, or a part of the stream's state.
    package private(set) var hasStreamItems = false

    package static var string: Self { Self() }
    package static var hash: Self { Self(hasDistinctMembers: true, hasFields: true) }
    package static var list: Self { Self(isPositional: true) }
    package static var set: Self { Self(hasDistinctMembers: true) }
    package static var sortedSet: Self { Self(hasDistinctMembers: true, hasScores: true) }
    package static var stream: Self { Self(hasStreamItems: true) }

    /// Whether an element has both a member and a value.
    package var hasValues: Bool { hasFields || hasStreamItems }
    /// Whether elements can be addressed by their rank.
    package var isRanked: Bool { isPositional || hasScores || hasStreamItems }
    /// Whether pages begin at an index, so that any change can shift elements between pages.
    package var isPagedByIndex: Bool { isPositional || hasStreamItems }
    /// The number of values that encode one element in a page or a load: its member, and its other parts.
    package var valuesPerElement: Int { 1 + (hasValues ? 1 : 0) + (hasScores ? 1 : 0) + (hasFields ? 1 : 0) }
}

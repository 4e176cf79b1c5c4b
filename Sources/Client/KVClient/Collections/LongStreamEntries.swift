import KVBase

/// Copies the entries of a stream that are too long for XLOAD, which takes all fields of an entry as one argument.
///
/// XADD writes such an entry, but needs the stream's last id to be reset first. Pass a stream's elements through
/// `restating` in order, so that the state is loaded again afterwards.
package struct LongStreamEntries {
    private var state: ValueElement?

    package init() {}

    /// Returns the elements of a value of any type, with the stream's state after each long entry.
    package mutating func restating(_ elements: [ValueElement], of type: KeyType) -> [ValueElement] {
        guard type.traits.hasStreamItems else { return elements }
        var all: [ValueElement] = []
        for element in elements {
            all.append(element)
            if element.member.elementsEqual("state".utf8) { state = element }
            if element.value.count > Limits.valueBytesMax, let state { all.append(state) }
        }
        return all
    }

    /// The commands that write a long entry at the stream's end, and are safe to repeat; nil for other elements.
    static func commands(adding element: ValueElement, to key: [UInt8]) -> [LoadCommands.Command]? {
        guard element.value.count > Limits.valueBytesMax,
            case .entry(_, let fields) = StreamItem(member: element.member[...], value: element.value[...])
        else { return nil }
        let reset = StreamItem.state(lastID: .zero, lastDeletedID: .zero, addedCount: 0).encoded
        let adding = [Array("XADD".utf8), key, element.member] + fields.map { Array($0) }
        return [
            [Array("XDEL".utf8), key, element.member], [Array("XLOAD".utf8), key, reset.member, reset.value], adding,
        ]
    }
}

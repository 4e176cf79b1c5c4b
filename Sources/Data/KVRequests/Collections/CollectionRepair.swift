/// The requests that check and repair a collection's hash table; neither is ever logged.
///
/// They are `page` and `load` with arguments that earlier releases refuse. An earlier release could not decode a new
/// command number, and would drop all requests that were forwarded together with it.
package enum CollectionRepair {
    /// The cursor that turns `page` into a check.
    package static let checkWord = Array("check".utf8)
    /// The type that turns `load` into a step of a repair.
    package static let repairWord = Array("repair".utf8)

    /// The arguments of `page` for a check, whose result is 1 if the collection is damaged.
    package static func checkArguments(key: [UInt8]) -> [[UInt8]] { [key, checkWord, Array("0".utf8)] }

    /// The arguments of `load` for a step of a repair, whose result is the next cursor.
    package static func repairArguments(key: [UInt8], cursor: [UInt8]) -> [[UInt8]] {
        [key, repairWord, Array(CollectionLoad.Mode.extend.rawValue.utf8), Array("keep".utf8), cursor]
    }
}

extension CollectionRequest {
    package var isRepair: Bool {
        command == .load && arguments.dropFirst().first?.elementsEqual(CollectionRepair.repairWord) == true
    }
}

import KVController

/// A `ShardMap` behind one reference, for the lookups of each request.
///
/// Reading the map itself from a variable of a class would retain each of its arrays.
final class SlotDirectory {
    let map: ShardMap

    init(_ map: ShardMap) { self.map = map }
}

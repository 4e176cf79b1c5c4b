extension ControllerState {
    /// The names of the rows in which group 0's tablet stores the controller state.
    ///
    /// See docs/formats/controller.md.
    package enum Row: String {
        case controller, shards, placement, changes, eviction, records, splits, zones
    }

    /// The state, encoded as rows; unused rows are omitted.
    package var rows: [(row: Row, bytes: [UInt8])] {
        let all: [(Row, [UInt8]?)] = [
            (.controller, encoded), (.shards, encodedShards), (.placement, encodedPlacement),
            (.changes, retention.encoded), (.eviction, eviction.encoded), (.records, records.encoded),
            (.splits, encodedSplits), (.zones, encodedZones),
        ]
        return all.compactMap { row, bytes in bytes.map { (row, $0) } }
    }
}

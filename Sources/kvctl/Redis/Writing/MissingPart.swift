/// Data that an import's source lacks, such as the slots of other Redis Cluster masters.
struct MissingPart: Equatable {
    let name: String
    let reason: String

    static let unknownMasters = MissingPart(
        name: "the slots of any other masters",
        reason: "the source is only one node of a Redis Cluster (import each master with --partial-source, or all "
            + "with --from and a Redis user that has +cluster|nodes)"
    )

    static let appendOnlyRemedy = "start a Redis server on the append-only files, and import it with --from"

    static let laterChanges = MissingPart(
        name: "the changes in the incremental files",
        reason: "the file is only the base of an append-only folder (\(appendOnlyRemedy))"
    )
}

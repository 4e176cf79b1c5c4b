/// The number of replicas that each group of a new cluster has.
package enum ReplicaChoice: String, CaseIterable, Sendable {
    case auto
    case three = "3"
    case five = "5"
    case all
}

/// Whether the cluster may divide a group to spread its shards over more nodes.
package enum DivideChoice: String, CaseIterable, Sendable {
    case ask
    case auto
    case never
}

extension NodeConfiguration {
    /// The settings under `placement`.
    package struct Placement: Sendable, Equatable {
        package var replicas = ReplicaChoice.auto
        package var repairAfter = Duration.zero
        package var divide = DivideChoice.ask
        /// The value of `placement.shards_per_group`; 0 lets the cluster choose.
        package var shardsPerGroup = 0
        /// The value of `placement.split_size`; 0 turns automatic splits off.
        package var splitBytes = 0
        package var restAfterMove = Duration.zero
        /// The value of `placement.capacity`; 0 means the size of the disk.
        package var capacityBytes = 0
    }
}

extension Schema {
    static let zone = Setting.optionalText(
        "node.zone",
        \.node.zone,
        .none("The node shares a zone with no other node."),
        bytesMax: 64,
        "The rack or availability zone of this host. The cluster spreads the replicas of each group over the zones."
    )

    static let placement: [Setting] = [
        .choice(
            "placement.replicas",
            \.placement.replicas,
            .auto,
            "The number of replicas of each group. auto means 3, or 5 if cluster.nodes lists five or more nodes. all "
                + "turns placement off, so that every node holds every key. This setting is read when the cluster is "
                + "created. Make later changes with 'kvctl placement on'."
        ),
        .duration(
            "placement.repair_after",
            \.placement.repairAfter,
            "10m",
            .seconds(1) ... .seconds(31_536_000),
            "How long a node may be unreachable before its replicas are rebuilt on other nodes. Set it higher than "
                + "the time that a reboot takes."
        ),
        .choice(
            "placement.divide",
            \.placement.divide,
            .ask,
            "Allows the cluster to divide a group, so that more nodes can share its data. Dividing cannot be "
                + "undone. Transactions and scripts across groups are slower, and outside MULTI, MSET, MGET and DEL "
                + "are atomic only within a group. ask waits for 'kvctl placement divide' if atomic requests used "
                + "several slots in the last week."
        ),
        .count(
            "placement.shards_per_group",
            \.placement.shardsPerGroup,
            "0",
            0...1024,
            "The maximum number of shards in a group. 0 means that groups are divided only as far as balance needs."
        ),
        .bytes(
            "placement.split_size",
            \.placement.splitBytes,
            "8GiB",
            0...1 << 50,
            "The size above which a shard is split in two, if the cluster has more nodes than replicas. Smaller shards "
                + "are split if they are too few for the nodes. Splits cannot be undone. 0B turns all automatic splits off."
        ),
        .duration(
            "placement.rest_after_move",
            \.placement.restAfterMove,
            "10m",
            .milliseconds(0) ... .seconds(86_400),
            "How long a group that has moved stays in place before it may move again for balance. The same "
                + "holds for a leader that was chosen by load. Adding or removing a node ends the wait."
        ),
        .bytes(
            "placement.capacity",
            \.placement.capacityBytes,
            "0B",
            0...1 << 50,
            "The disk space that this node offers to the cluster. Set it if the disk is shared. 0B means the whole disk."
        ),
    ]
}

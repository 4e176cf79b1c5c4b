import KVBase
import KVReplication

// Lets a node with an old view of group 0 reach that group's current voters.

extension Node {
    /// The voters that a member with a newer view has named; empty once this node has caught up with that view.
    var introducedVoters: [NodeID: Introduction.Voter] {
        peers.receivedIntroduction.viewIndex > controller.appliedIndex ? peers.receivedIntroduction.voters : [:]
    }

    /// Names the voters to all peers if they have changed, and otherwise only to a newly connected `peer`.
    func introduceVoters(to peer: NodeID? = nil) {
        guard isPlaced else { return }
        let introduction = Introduction(controller.state, viewIndex: controller.appliedIndex)
        let isNews = introduction.voters != peers.sentIntroduction.voters
        peers.sentIntroduction = introduction
        for node in connected.keys.ordered() where isNews || node == peer {
            tell(node, .introduction, introduction.encoded)
        }
    }

    /// Connects to the introduced voters, unless this node knows better.
    func meet(_ introduction: Introduction) {
        guard introduction.viewIndex > max(controller.appliedIndex, peers.receivedIntroduction.viewIndex),
            retirement == nil
        else { return }
        peers.receivedIntroduction = introduction
        for (id, voter) in introduction.voters.ordered(by: { $0.key < $1.key }) where id != settings.node {
            outbox.transport?.setPeer(id, address: voter.address)
        }
    }
}

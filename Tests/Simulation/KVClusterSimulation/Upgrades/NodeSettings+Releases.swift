import KVBase
import KVNodeCore

extension NodeSettings {
    /// Imitates a release without a floor, which supports `level` and founds a cluster at `founding`.
    mutating func imitateRelease(supporting level: UInt32, founding: UInt32 = .max) {
        (featureLevel, featureLevelMin, foundingFeatureLevel) = (level, 1, founding)
    }

    mutating func upgrade() { (featureLevel, featureLevelMin) = (FeatureLevel.newest, FeatureLevel.floor) }
}

extension ScriptedCluster {
    /// Starts these nodes with the present release; those that run are stopped together first.
    func upgrade(_ ids: [NodeID]) {
        for id in ids where running.contains(id) { crash(id, .keepAll) }
        for id in ids {
            configure(id) { $0.upgrade() }
            start(id)
        }
    }
}

/// The operations on the roles of zones.
///
/// A change is answered with the resulting plan once it is recorded, before it is carried out. Repeating it is not an
/// error.
package struct ZoneOperations: Sendable {
    /// Lists the zones; if group 0 has no leader, the node reports its own view.
    package let list = AdminOperation<Void, ClusterZones>(.get, "zones")
    /// Adds zones to the standby, or returns them to the main site.
    package let standby = AdminOperation<StandbyBody, PlacementPlan>(.post, "zones/standby", status: 202) {
        ($0.isOn("cancel") ? "ended the standby role of " : "gave the standby role to ") + $0.zones
    }
    /// Makes the named zones the main site, and all other zones the standby.
    package let switchSites = AdminOperation<SwitchBody, PlacementPlan>(.post, "zones/switch", status: 202) {
        "asked to switch the main site to \($0.zones)"
    }
    /// Replaces the zones that should hold the leaders.
    package let prefer = AdminOperation<PreferenceBody, PlacementPlan>(.post, "zones/preference", status: 202) {
        $0["zones"].isEmpty ? "allowed leaders in every zone" : "asked to keep the leaders in \($0.zones)"
    }
}

extension AuditedRequest {
    fileprivate var zones: String {
        let names = self["zones"].split(separator: ",")
        return (names.count == 1 ? "zone " : "zones ") + names.joined(separator: ", ")
    }
}

package struct StandbyBody: AdminBody {
    /// The names of the zones, separated by commas.
    package var zones: String?
    package var cancel: Bool?
    package var dryRun: Bool?

    package init(zones: [String], cancel: Bool, dryRun: Bool) {
        (self.zones, self.cancel, self.dryRun) = (zones.joined(separator: ","), cancel ? true : nil, dryRun)
    }
}

package struct SwitchBody: AdminBody {
    /// The zones of the new main site, separated by commas.
    package var zones: String?
    package var acceptFewerReplicas: Bool?
    package var dryRun: Bool?

    package init(zones: [String], acceptFewerReplicas: Bool, dryRun: Bool) {
        (self.zones, self.dryRun) = (zones.joined(separator: ","), dryRun)
        self.acceptFewerReplicas = acceptFewerReplicas ? true : nil
    }
}

package struct PreferenceBody: AdminBody {
    /// The preferred zones, separated by commas; empty to prefer none.
    package var zones: String?
    package var dryRun: Bool?

    package init(zones: [String], dryRun: Bool) { (self.zones, self.dryRun) = (zones.joined(separator: ","), dryRun) }
}

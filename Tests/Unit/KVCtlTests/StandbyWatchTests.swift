import FoundationEssentials
import KVBase
import KVClient
import Testing

@testable import kvctl

struct StandbyWatchTests {
    private func obstacle(_ standby: String, lagMax: Duration? = nil) throws -> String? {
        let json = #"{"node":"1","cluster":"1","standby":\#(standby)}"#
        let status = try JSONDecoder().decode(NodeStatus.self, from: Data(json.utf8))
        return StandbyWatch.obstacle(in: [status], lagMax: lagMax)
    }

    @Test func `a silent cluster is not taken for one without a standby`() throws {
        #expect(StandbyWatch.obstacle(in: [], lagMax: nil) == "no node answers")
        #expect(try obstacle("null", lagMax: .zero) == nil)
    }

    @Test func `an inconsistent standby is waited for, however recent its point is`() throws {
        let standby = #"{"nodes":["4"],"lagMs":1,"inconsistencyReason":"a replica has left"}"#
        #expect(try obstacle(standby) == "the standby is not consistent yet: a replica has left")
    }

    @Test func `a report of consistency counts only with a point from after the change`() throws {
        let standby = #"{"nodes":["4"],"consistent":true,"lagMs":500}"#
        #expect(try obstacle(standby, lagMax: .milliseconds(400)) == "the standby has not caught up yet")
        #expect(try obstacle(standby, lagMax: .milliseconds(600)) == nil)
        #expect(try obstacle(standby) == nil)
    }
}

import Testing

@testable import KVHTTP

@Suite struct ConnectionPlacesTests {
    private final class Connection {}

    private let connections = (0..<258).map { _ in Connection() }

    @Test func `waiting connections are admitted in order, when one closes or the limit rises`() {
        var places = ConnectionPlaces<Connection>(limit: 1)
        let admissions = connections[..<5].map { places.open($0).isAdmitted }
        #expect(admissions == [true, false, false, false, false])
        places.close(connections[1])
        #expect(places.admitWaiting().isEmpty)
        places.close(connections[0])
        places.limit = 2
        #expect(places.admitWaiting().map(ObjectIdentifier.init) == connections[2...3].map(ObjectIdentifier.init))
    }

    @Test func `if the spare places are full, the oldest client makes room, and an administrator stays`() {
        var places = ConnectionPlaces<Connection>(limit: 1)
        for connection in connections[..<257] { #expect(places.open(connection).dropped == nil) }
        places.noteOperator(connections[1])
        #expect(places.open(connections[257]).dropped === connections[2])
    }
}

import Foundation
import KVFakeService
import KVRequests
import Testing

@testable import KVCollections

@Suite struct GeoTests {
    private var random = SeededGenerator(state: 26)

    private mutating func number(_ limit: Double) -> Double { (Double(random.next() >> 11) / 0x1p52 - 1) * limit }

    @Test mutating func `the trigonometric functions differ from the C library's rarely, and only in the last bit`() {
        var unequal = 0
        for index in 0..<3_000 {
            let (angle, ratio) = (number(index % 3 == 0 ? 1e-5 : 4), abs(number(1)))
            let pairs = [
                (Trigonometry.sine(angle), sin(angle)), (Trigonometry.cosine(angle), cos(angle)),
                (Trigonometry.arcsine(ratio), asin(ratio)),
            ]
            for (ours, theirs) in pairs where ours != theirs {
                #expect(abs(ours - theirs) <= theirs.ulp, "\(angle) \(ratio)")
                unequal += 1
            }
        }
        #expect(unequal < 90)
    }

    /// These are the correctly rounded values; replicas of different versions must store the same distances.
    @Test func `the trigonometric functions keep their exact results`() {
        #expect([0, 1, .pi].map(Trigonometry.sine) == [0, 0.841_470_984_807_896_5, 1.224_646_799_147_353_2e-16])
        #expect([0, 1, .pi / 2].map(Trigonometry.cosine) == [1, 0.540_302_305_868_139_8, 6.123_233_995_736_766e-17])
        #expect(
            [0, 0.5, 0.75, 1].map(Trigonometry.arcsine) == [0, 0.523_598_775_598_298_9, 0.848_062_078_981_481, .pi / 2]
        )
    }

    @Test mutating func `numbers are written as by printf`() {
        let edges: [Double] = [
            0, -0.0, 0.5, 0.03125, 0.09375, 0x1p52, 0x1p53, 1e30, -.leastNonzeroMagnitude, -1.79e308,
        ]
        for value in edges + (0..<200).map({ number($0 % 2 == 0 ? 180 : 1e-6) }) {
            for decimals in [4, 17] {
                #expect(value.text(decimals: decimals) == String(format: "%.\(decimals)f", value))
            }
        }
    }

    @Test(arguments: [(13.4, 52.5, 0.01), (179.9, -10, 2), (-60, 81, 3), (0, 0, 80)])
    mutating func `a search finds the same places as a look at each`(east: Double, north: Double, spread: Double) throws
    {
        let run = MemoryKeyspace(packedElementsMax: 8, hasTinyPages: true)
        for index in 0..<150 {
            let longitude = (east + number(spread)).remainder(dividingBy: 360)
            try run(.geoadd, "g", longitude, north + number(spread), index)
        }
        for center in 0..<6 {
            let meters = try (0..<150).map { try #require(Double(run(.geodist, "g", center, $0).text ?? "")) }
            let radius = abs(number(spread * 111_000))
            let expected = meters.indices.filter { meters[$0] <= radius }.sorted { meters[$0] < meters[$1] }
            let found = try run(.geosearch, "g", "FROMMEMBER", center, "BYRADIUS", radius, "m", "ASC")
            #expect(found.texts == expected.map(String.init))
        }
    }

    @Test func `COUNT keeps the best of more matches than it holds at a time`() throws {
        let run = MemoryKeyspace()
        try run.run(.geoadd, words: ["g"] + (0..<1_500).flatMap { ["\(Double($0) / 100)", "0", "\($0)"] })
        #expect(try run(.georadiusRO, "g", 7.001, 0, 5_000, "km", "COUNT", 3).texts == ["700", "701", "699"])
        #expect(try run(.georadiusRO, "g", 7.001, 0, 5_000, "km", "COUNT", 2, "DESC").texts == ["1499", "1498"])
    }

    @Test func `any score is a place on the map, and any length is searched`() throws {
        let run = MemoryKeyspace()
        try run(.geoadd, "g", 1, 2, "here")
        for score in ["inf", "-inf", "-1", "0.5", "1e19", "1e300", "-1e300", "9223372036854775808"] {
            try run(.zadd, "g", score, "odd")
            let place = try #require(try run(.geopos, "g", "odd").values?.first).texts.compactMap(Double.init)
            #expect(abs(place[0]) <= 180 && abs(place[1]) <= 85.06)
            #expect(try run(.geohash, "g", "odd").texts.first?.count == 11)
            #expect(try run(.geodist, "g", "odd", "odd").text == "0.0000")
            try run(.georadiusbymemberRO, "g", "odd", 100, "km")
        }
        for length in ["0", "1e-320", "1e308", "inf"] {
            let found = try run(.geosearch, "g", "FROMMEMBER", "here", "BYBOX", length, length, "mi")
            #expect(found.texts == ["here"])
        }
    }
}

import KVClient
import Testing

@testable import kvctl

struct LongStringTests {
    @Test func `a mirror reads a string that an event or a row leaves out, instead of writing an empty one`() {
        var (event, row) = (ChangeEvent(kind: "set", key: [1], type: .string), ScanPage.Row(key: [1], value: []))
        #expect(MirrorPlan.action(for: row) == .put([], expiresAt: 0))
        (event.omittedValueBytes, row.omittedValueBytes) = (20 << 20, 20 << 20)
        #expect(MirrorPlan.action(for: row) == .copyLongString)
        #expect(MirrorPlan([event], hasMore: false).actions == [[1]: .copyLongString])
    }

    @Test func `only the default limit leaves out a bitmap's pages of zeros`() {
        var bitmap = [UInt8](repeating: 0, count: 129 << 20)
        bitmap[0] = 1
        #expect(ValueLimits().countedBytes(of: bitmap) == 8_192)
        let limits = ValueLimits(stringBytesMax: 100 << 20)
        #expect(
            limits.refusal(of: limits.countedBytes(of: bitmap), in: .string)
                == "a string is over the cluster's limits.value_bytes of 104857600"
        )
    }
}

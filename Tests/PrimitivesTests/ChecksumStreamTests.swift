import HoldfastPrimitives
import TestSupport
import Testing

@Suite(.queued) struct ChecksumStreamTests {
    @Test(arguments: [1, 7, 32, 45]) func `the checksum does not depend on how the bytes are divided`(size: Int) {
        var (stream, all) = (Checksum.Stream(), [UInt8]())
        while all.count < 200 {
            #expect(stream.value == Checksum.xxh64(all))
            let part = (all.count..<all.count + size).map { UInt8($0) }
            stream.add(part)
            all += part
        }
    }
}

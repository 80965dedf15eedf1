import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct BenchWorkTests {
    @Test(arguments: [
        "", #"{"by":1}"#, "{number}", #"{"to":"{other}","cents":{number}}"#, "{other}{other}ü{number}{number}{other}",
    ])
    func `every placeholder of a payload is filled`(_ payload: String) {
        let work = BenchWork(kind: "account", name: "transfer", payload: payload)
        for number in 1...2 {
            let expected = payload.replacing("{other}", with: "bench-7").replacing("{number}", with: "\(number)")
            #expect(work.payload { Array("bench-7".utf8) } == Array(expected.utf8))
        }
    }
}

/// Names an upcast after which an old event has other values than before, or counts as other events or none.
package struct ValueChange: Codable, Hashable, Sendable {
    package var event: String
    package var version: UInt32
}

extension Upcasts {
    /// The upcasts that make wrong what a reader has computed without them. The others only rename something, or
    /// remove a field that the code no longer reads.
    package var valueChanges: [ValueChange] {
        steps.compactMap { step in
            switch step.body {
            case .change, .split, .drop: ValueChange(event: step.name, version: step.version)
            case .rename, .renameField, .dropField: nil
            }
        }
    }
}

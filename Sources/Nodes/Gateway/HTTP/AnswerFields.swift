internal import HTTPTypes
internal import NIOCore

/// An answer's header fields, without those that `AnswerHead` adds.
enum AnswerFields: Sendable {
    /// Those of most answers, which are written without building a list.
    /// - Parameter revision: becomes the ETag.
    case json(revision: UInt64? = nil, requestID: String? = nil)
    case list(HTTPFields)

    var list: HTTPFields {
        switch self {
        case .list(let fields): return fields
        case .json(let revision, let requestID):
            var fields: HTTPFields = [.contentType: "application/json", .cacheControl: "no-store"]
            fields[.eTag] = revision.map { "\"\($0)\"" }
            var all = AnswerFields.list(fields)
            if let requestID { all.complete(requestID: requestID) }
            return all.list
        }
    }

    /// Adds the fields that every answer has.
    /// - Parameter requestID: visible ASCII.
    mutating func complete(requestID: String) {
        switch self {
        case .json(let revision, _): self = .json(revision: revision, requestID: requestID)
        case .list(var fields):
            fields[.requestID] = requestID
            fields[.contentTypeOptions] = "nosniff"
            self = .list(fields)
        }
    }

    func write(to buffer: inout ByteBuffer) {
        guard case .json(let revision, let requestID?) = self else {
            for field in list { buffer.writeString("\(field.name.rawName): \(field.value)\r\n") }
            return
        }
        buffer.writeStaticString("Content-Type: application/json\r\nCache-Control: no-store\r\n")
        if let revision { buffer.write("ETag: \"", String(revision), "\"\r\n") }
        buffer.write("X-Request-ID: ", requestID, "\r\nX-Content-Type-Options: nosniff\r\n")
    }
}

import AsyncHTTPClient
import Foundation
import HoldfastArchive
import HoldfastOperations
import NIOCore
import NIOHTTP1
import Synchronization

/// Objects below a prefix in an S3 bucket. It uses only `PutObject`, `GetObject`, `ListObjectsV2` and `DeleteObject`.
struct S3Store: ObjectStore {
    let address: String
    /// Empty, or with a slash at its end, so that `bank` does not list the objects of `bank-2`.
    private let root: String
    private let client: S3Client
    /// The most keys that one request lists.
    var pageLength = 1_000

    init(
        _ bucket: String, _ prefix: String, _ options: S3Options, environment: [String: String],
        patience: S3Client.Patience = S3Client.Patience()
    ) throws(OperationFailure) {
        address = "s3://" + bucket + (prefix.isEmpty ? "" : "/" + prefix)
        guard !prefix.split(separator: "/").contains(where: { $0 == "." || $0 == ".." }) else {
            throw .usage("\(address) has “.” or “..” in its prefix, which servers treat differently: leave them out")
        }
        root = prefix.isEmpty ? "" : prefix + "/"
        let environment = environment.filter { !$0.value.isEmpty }
        client = try S3Client(
            Bucket(bucket, options, environment: environment),
            CredentialSource(options, environment: environment),
            authorities: environment["AWS_CA_BUNDLE"], patience)
    }

    func put(_ name: String, bytes: [UInt8]) async throws(OperationFailure) {
        try check(name: name)
        let upload = try await BlockingCall.run(on: "this machine") { _ in Upload(bytes) }
        try await client.retrying(to: "write \(address)/\(name)") {
            // Finds an earlier attempt whose answer was lost, and guards objects on servers that ignore the condition.
            if try await has(name, as: bytes) { return }
            if client.hasConditionalPuts.load(ordering: .relaxed) {
                do {
                    return try await client.change(.PUT, root + name, headers: ["if-none-match": "*"], upload: upload)
                } catch let refusal as Refusal where refusal.status == 412 {
                    guard try await has(name, as: bytes) else { throw refusal }
                    return
                } catch let refusal as Refusal where refusal.status == 501 {
                    client.hasConditionalPuts.store(false, ordering: .relaxed)
                }
            }
            try await client.change(.PUT, root + name, upload: upload)
        }
    }

    func get(_ name: String) async throws(OperationFailure) -> [UInt8]? {
        try check(name: name)
        return try await client.retrying(to: "read \(address)/\(name)") { try await bytes(of: name) }
    }

    func list(_ prefix: String, after: String?, limit: Int) async throws(OperationFailure) -> [StoredObject] {
        var query = ["list-type": "2", "prefix": root + prefix]
        query["start-after"] = after.map { root + $0 }
        var objects = [StoredObject]()
        var tokens = Set<String>()
        while objects.count < limit {
            query["max-keys"] = String(min(limit - objects.count, pageLength))
            let page = try await client.retrying(to: "list \(address)") {
                guard let page = ListPage(try await client.send(.GET, nil, query: query).xml()),
                    !tokens.contains(page.nextToken ?? "")
                else { throw MalformedList() }
                return page
            }
            // Keys that end with a slash stand for folders; consoles and some servers add them.
            for object in page.objects where !object.name.hasSuffix("/") {
                let name = String(decoding: object.name.utf8.dropFirst(root.utf8.count), as: UTF8.self)
                objects.append(StoredObject(name: name, bytes: object.bytes, tag: object.tag))
            }
            guard let token = page.nextToken else { break }
            tokens.insert(token)
            query["continuation-token"] = token
            query["start-after"] = nil
        }
        // Servers that keep folders list `a/b` before `a-b`.
        return Array(objects.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }.prefix(max(limit, 0)))
    }

    func delete(_ name: String) async throws(OperationFailure) {
        try check(name: name)
        try await client.retrying(to: "delete \(address)/\(name)") {
            do { try await client.change(.DELETE, root + name) } catch let refusal as Refusal {
                guard refusal.code == "NoSuchKey" else { throw refusal }
            }
        }
    }

    /// Nil only if S3 says that the key is missing: a 404 may also come from a wrong bucket or server.
    private func bytes(of name: String) async throws -> [UInt8]? {
        do {
            var bytes: [UInt8] = []
            for try await part in try await client.send(.GET, root + name) { bytes += part.readableBytesView }
            return bytes
        } catch let refusal as Refusal where refusal.code == "NoSuchKey" {
            return nil
        }
    }

    /// Whether the object exists. Throws if it has other bytes.
    private func has(_ name: String, as expected: [UInt8]) async throws -> Bool {
        guard let found = try await bytes(of: name) else { return false }
        guard found == expected else { throw OperationFailure.objectExists(name, in: address) }
        return true
    }
}

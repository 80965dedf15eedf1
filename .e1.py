exec(open('.ed.py').read())
f='Sources/Nodes/Gateway/Operations/BatchOperation.swift'
sub(f,"internal import HoldfastEngine\n","")
sub(f,"ByteReader.fieldBytesMax","4 << 20")
sub(f,'''        let bytes = response.payloadBytes > Batch.longReplyBytes ? response.payloadBytes : 0
''','''        let length =
            switch response {
            case .committed(let committed): committed.reply.count
            case .answered(let answered): answered.value.count
            case .refused(let refused): refused.json.count + refused.message.utf8.count
            case .failed, .document: 0
            }
        let bytes = length > Batch.longReplyBytes ? length : 0
''')
sub('Sources/Nodes/Gateway/Access/BrowserPolicy.swift','"ETag, Retry-After, X-Request-ID"','"ETag, Idempotent-Replayed, Retry-After, X-Request-ID"')

exec(open('.ed.py').read())
f='Sources/Core/Engine/Crashes/Trials.swift'
if 'firstSentAfter' not in open(f).read(): sub(f,"        request.work = work\n","        request.work = work\n        request.firstSentAfter = command.firstSentAfter\n")
sub('Sources/Nodes/Gateway/Responder.swift','''            || application.serves''','''            || target.utf8.starts(with: "/v1/aggregates/".utf8) || application.serves''')

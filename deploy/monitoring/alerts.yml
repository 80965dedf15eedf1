# Printed by `holdfast manual alert-rules`.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastRecoveryUnfinished
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="recovery-unfinished"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'a recovery was interrupted, and the shards that it froze refuse requests'
          runbook: '`holdfast cluster recover` shows what is lost, and `holdfast cluster recover --yes` finishes the recovery. Do not start the nodes that it has given up: they cannot return.'
      - alert: HoldfastNoMajority
        expr: 'min by (job, namespace, nodes, subject) ((holdfast_problem_start_time_seconds{problem="no-majority"} and on (job, namespace, instance) holdfast_coordinator > 0) or (holdfast_problem_start_time_seconds{problem="no-majority"} unless on (job, namespace) holdfast_coordinator > 0))'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'shards have no majority and refuse requests'
          runbook: 'If the nodes are restarting, wait. Otherwise ask them for their status: if they serve, the node that reports this is cut off. Start them, or repair the network. If they are lost for good, `holdfast cluster recover NODE…` shows which answered commands may be lost by going on without them.'
      - alert: HoldfastNoOwner
        expr: 'min by (job, namespace, nodes, subject) ((holdfast_problem_start_time_seconds{problem="no-owner"} and on (job, namespace, instance) holdfast_coordinator > 0) or (holdfast_problem_start_time_seconds{problem="no-owner"} unless on (job, namespace) holdfast_coordinator > 0))'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'shards have no owner'
          runbook: 'Look for slow disks and lost connections in the logs of the nodes that have their replicas.'
      - alert: HoldfastKindUnserved
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="kind-unserved"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'no reachable program can serve some shards of a kind'
          runbook: 'Start nodes with that kind, in the version that `holdfast kinds` shows for the shards.'
      - alert: HoldfastDiskFull
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="disk-full"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'a disk has less free space than its reserve'
          runbook: 'Free or add space on that disk. The node then continues by itself.'
      - alert: HoldfastDiskStalled
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="disk-stalled"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'disk writes are stalled'
          runbook: 'Check the machine''s load: a node without CPU time cannot write either. Otherwise end the process that locks `journal.db`, or check the disk. If it is broken, replace the node.'
      - alert: HoldfastBacklogFull
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="backlog-full"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'a shard refuses more timers, or more work for one receiver or handler'
          runbook: 'Repair the receiver or handler that `holdfast outbox list --kind KIND` names, with the shard''s kind; the backlog then drains. For timers, cancel some.'
      - alert: HoldfastKeysFull
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="keys-full"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'a shard has no room for more idempotency keys, and refuses commands with new ones'
          runbook: 'Raise `--keys-max` if memory and disks have room. Or run `holdfast kinds set KIND --remember-keys TIME` with a shorter time: older keys are forgotten at once, so a late retry is applied twice. After an upgrade, first run `holdfast cluster finalize`, which raises the default limit and rules out a downgrade.'
      - alert: HoldfastOpenFiles
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="open-files"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'the limit of open files is reached, and new connections wait'
          runbook: 'Raise the limit (`ulimit -n`, `LimitNOFILE`) and restart the node, or close idle clients.'
      - alert: HoldfastNodeUnreachable
        expr: 'min by (job, namespace, nodes, subject) ((holdfast_problem_start_time_seconds{problem="node-unreachable"} and on (job, namespace, instance) holdfast_coordinator > 0) or (holdfast_problem_start_time_seconds{problem="node-unreachable"} unless on (job, namespace) holdfast_coordinator > 0)) unless on (job, namespace) min by (job, namespace, nodes, subject) ((holdfast_problem_start_time_seconds{problem="no-majority"} and on (job, namespace, instance) holdfast_coordinator > 0) or (holdfast_problem_start_time_seconds{problem="no-majority"} unless on (job, namespace) holdfast_coordinator > 0))'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a node cannot be reached'
          runbook: 'Start the node, or repair the network. Stop no other node meanwhile. If it is lost, start a new one and run `holdfast cluster remove NODE` for the old one, which can then never return. If there is also the problem `no-majority`, follow its advice instead.'
      - alert: HoldfastTooFewCopies
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="too-few-copies"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'too few nodes run a kind, so the loss of one may stop it or lose its data'
          runbook: 'Restart the named nodes, one at a time, with a binary that runs the kind; for ledgers, with `--kinds counter,ledger`. The cluster then makes the missing copies by itself.'
      - alert: HoldfastReplicaBehind
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="replica-behind"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a replica is more than 10,000 entries behind'
          runbook: 'Wait if the lag in `holdfast cluster shards` shrinks. Otherwise check the node''s disk and network.'
      - alert: HoldfastArchiveDamaged
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-damaged"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'objects of the archive are missing or altered'
          runbook: 'Find what changes them, such as a lifecycle rule. The archiver copies again what the nodes still have. If `holdfast archive status --from ADDRESS` then lacks points in time that you need, put the objects back from a copy. Otherwise wait until they are pruned, or move all objects away, and run `holdfast archive begin`. The new archive lacks what the nodes have trimmed.'
      - alert: HoldfastArchiveSecondWriter
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-second-writer"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a copy of this cluster writes to its archive, so this cluster does not'
          runbook: 'Stop the copy, or give it another archive. Archiving resumes 20 minutes after the copy''s last write. Until then, restoring the latest state gives you the copy''s data.'
      - alert: HoldfastArchiveBehind
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-behind"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'the archive is more than 15 seconds behind, and nodes keep all entries that it lacks'
          runbook: 'Repair the store or its credentials, or start an archiver. The archive then catches up by itself. If it is lost, `holdfast archive begin` begins a new one in the empty place. To do without one, end all archivers, and run `holdfast archive stop`.'
      - alert: HoldfastArchiveErasureOverdue
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-erasure-overdue"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'the archive''s objects may still have an entity that should be erased there by now'
          runbook: 'Repair any other problem of the archive. If reading it takes more than half of `archive-erase-within`, move the archiver closer to the store, or prune.'
      - alert: HoldfastArchiveUpkeepFailing
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-upkeep-failing"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'the archiver cannot check, merge, erase, snapshot or prune'
          runbook: 'The message names the step and its error. Check the store, and that the archiver may list, get, put and delete there.'
      - alert: HoldfastDiskLow
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="disk-low"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a disk has less than 1 GiB free'
          runbook: 'Free or add space on that disk. Or start the node with `--retain`, which deletes its older events.'
      - alert: HoldfastKeysHigh
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="keys-high"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a shard uses half of its room for idempotency keys'
          runbook: 'Raise `--keys-max` if memory and disks have room. Or run `holdfast kinds set KIND --remember-keys TIME` with a shorter time: older keys are forgotten at once, so a late retry is applied twice. After an upgrade, first run `holdfast cluster finalize`, which raises the default limit and rules out a downgrade.'
      - alert: HoldfastWalHeld
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="wal-held"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'the write-ahead log grows because of a long read'
          runbook: 'End the process that reads `journal.db`. If the message names a read of the node itself, wait for its end. The node then shortens the log by itself.'
      - alert: HoldfastMaintenanceBehind
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="maintenance-behind"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'the journal''s background work has been falling behind for a minute'
          runbook: 'The message names the cause. If space is low, free or add some. If a long read holds the write-ahead log, end the process that reads `journal.db`. If the disk is too slow, add nodes, or send fewer commands and erasures.'
      - alert: HoldfastCertificateExpiring
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="certificate-expiring"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'the certificate of a node or its CA expires within 14 days'
          runbook: 'Replace its file. The node reloads it without a restart.'
      - alert: HoldfastClocksApart
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="clocks-apart"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'clocks are more than a second apart'
          runbook: 'Synchronize them with NTP: timers, certificates and event times depend on them.'
      - alert: HoldfastShardTimeAhead
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="shard-time-ahead"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a shard''s time is ahead, as clocks once were, so its timers, holds and windows last twice as long'
          runbook: 'Correct any clock that is still wrong, and wait: the shard''s time runs at half speed until the clocks have caught up. Until then, events get timestamps in the future, and `--at` fails where its result would depend on when they really happened.'
      - alert: HoldfastSharedHost
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="shared-host"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'replicas of a shard share a host, whose loss would stop the shard'
          runbook: 'Run nodes on at least three hosts, and give the nodes of each host the same `--zone`. The cluster then moves the replicas apart.'
      - alert: HoldfastVersionsDiffer
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="versions-differ"})'
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'nodes run different versions of Holdfast or of a kind'
          runbook: 'Upgrade the older nodes, one at a time.'
      - alert: HoldfastFormsDiffer
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="forms-differ"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'programs store a kind in different forms under one version number'
          runbook: 'Raise the kind''s `version` in the changed binary, or run the previous binary again.'
      - alert: HoldfastQuarantine
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="quarantine"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'entities are in quarantine'
          runbook: '`holdfast kinds` lists them with the reasons. Roll out code that can read them; if their replicas differ, run `holdfast entity rebuild KIND ID`.'
      - alert: HoldfastWorkFailing
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="work-failing"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'messages or effects have failed three times or more'
          runbook: 'Repair the receiver or handler; `holdfast outbox list --kind KIND`, with the shard''s kind, shows its errors. Retries continue by themselves.'
      - alert: HoldfastWorkParked
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="work-parked"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'messages, timers or effects are parked'
          runbook: '`holdfast outbox list --parked --kind KIND` says why. Fix the cause and run `holdfast outbox retry --kind KIND`. Do not drop a message that carries an amount, such as a ledger''s charge: the amount would be lost.'
      - alert: HoldfastConsumerBehind
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="consumer-behind"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a consumer is 15 minutes behind, or 1,000 entries and 5 seconds'
          runbook: 'Start its reader, or add readers. If nobody needs it, run `holdfast consumer delete NAME`; its position is then lost.'
      - alert: HoldfastConsumerStopped
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="consumer-stopped"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a consumer cannot continue from its position'
          runbook: 'Run `holdfast consumer reset NAME --to oldest`, which repeats the events that are still kept, and restart its reader. With `--to now`, it never gets the unread ones.'
      - alert: HoldfastReadModelBehind
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="read-model-behind"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a read model is 15 minutes behind, or 1,000 entries and 5 seconds'
          runbook: 'Wait if it is being built. In a rollout, upgrade the node that writes it. Otherwise check its database.'
      - alert: HoldfastReadModelStopped
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="read-model-stopped"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a read model cannot continue'
          runbook: 'Fix the error in the projection or its database. `holdfast projection skip NAME` leaves a failing change out of the rows. `holdfast projection rebuild NAME` starts over, as it must after a restore. Neither helps if `--retain` has deleted events that it needs.'
      - alert: HoldfastDown
        expr: '(group by (job, namespace) (last_over_time(holdfast_replicas[1d])) unless on (job, namespace) up == 1) or (max by (job, namespace) (max_over_time(up{job=~".*holdfast.*"}[1d])) == 0 and on (job, namespace) up{job=~".*holdfast.*"}) or (absent(up{job=~".*holdfast.*"}) unless on () last_over_time(holdfast_replicas[1d]))'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus can scrape no node'
          runbook: 'Start the nodes. If they run, check the token and CA of the scrape job, whose name must contain `holdfast`. If the cluster is gone for good, silence the alert for a day.'
      - alert: HoldfastRequestsFailing
        expr: 'sum by (job, namespace) (rate(holdfast_requests_failed_total{outcome!="invalid"}[2m])) > 0'
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'requests keep failing'
          runbook: 'Run `holdfast cluster status`. If it shows no problem, look for overload in the metrics.'
      - alert: HoldfastCertificateLastDays
        expr: 'holdfast_tls_certificate_expiry_timestamp_seconds - time() < 2 * 86400'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'a node''s certificate expires within two days'
          runbook: 'Replace its file. The node reloads it without a restart.'
      - alert: HoldfastArchiveLongBehind
        expr: 'time() - max by (job, namespace) (last_over_time(holdfast_archive_restorable_time_seconds[2m])) > 3600 or time() - min by (job, namespace) (min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-behind"})) > 3600'
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'a restore from the archive would lose more than an hour, or is not possible'
          runbook: 'Repair the archive''s problem, which `holdfast cluster status` shows. Until then, keep a recent copy elsewhere with `holdfast cluster backup --to FOLDER`.'
      - alert: HoldfastDiskFilling
        expr: 'predict_linear(holdfast_disk_free_bytes[6h], 86400) < 0 and holdfast_disk_free_bytes'
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'at this rate a disk is full within a day'
          runbook: 'Free or add space on that disk. Or start the node with `--retain`, which deletes its older events.'
      - alert: HoldfastNodeNotScraped
        expr: 'up == 0 and on (job, namespace) max by (job, namespace) (holdfast_peers_connected) >= count by (job, namespace) (holdfast_peers_connected)'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Prometheus cannot scrape a node that the others reach, and misses its disk and certificate'
          runbook: 'Read the target''s error in Prometheus. Check the node''s HTTP port, tokens and certificate.'
      - alert: HoldfastNodeFlapping
        expr: 'changes(holdfast_starts_total[30m]) >= 3 or on (job, namespace) count_over_time((min by (job, namespace, nodes, subject) ((holdfast_problem_start_time_seconds{problem="node-unreachable"} and on (job, namespace, instance) holdfast_coordinator > 0) or (holdfast_problem_start_time_seconds{problem="node-unreachable"} unless on (job, namespace) holdfast_coordinator > 0)) unless min by (job, namespace, nodes, subject) ((holdfast_problem_start_time_seconds{problem="node-unreachable"} offset 15s and on (job, namespace, instance) holdfast_coordinator offset 15s > 0) or (holdfast_problem_start_time_seconds{problem="node-unreachable"} offset 15s unless on (job, namespace) holdfast_coordinator offset 15s > 0)))[30m:15s]) >= 4'
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: 'a node has restarted three times, or was unreachable four times, within 30 minutes'
          runbook: 'Read the node''s log, and check its memory and network. Stop no other node meanwhile.'
      - alert: HoldfastRulesMismatch
        expr: 'holdfast_replicas unless (count without (problem) (holdfast_problems) == 34 and count without (problem) (holdfast_problems{problem=~"recovery-unfinished|no-majority|no-owner|kind-unserved|disk-full|disk-stalled|backlog-full|keys-full|open-files|node-unreachable|too-few-copies|replica-behind|archive-damaged|archive-second-writer|archive-behind|archive-erasure-overdue|archive-upkeep-failing|disk-low|keys-high|wal-held|maintenance-behind|certificate-expiring|clocks-apart|shard-time-ahead|shared-host|versions-differ|forms-differ|quarantine|work-failing|work-parked|consumer-behind|consumer-stopped|read-model-behind|read-model-stopped"}) == 34)'
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'these rules are for another version than a node runs, and may miss problems'
          runbook: 'Finish the upgrade, and load the rules that `holdfast manual alert-rules` prints.'

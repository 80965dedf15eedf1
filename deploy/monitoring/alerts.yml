# Printed by `holdfast manual alert-rules`.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastTwoClusters
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="two-clusters"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'nodes of two different clusters expect to be in one, so clients may reach either cluster''s data'
          runbook: 'Decide which cluster has the data that you want to keep, and stop the nodes of the other. Do not run `holdfast cluster recover` on those. Set their data directories aside, because they may contain acknowledged commands that would otherwise be lost. Then start them with empty data directories and the seeds of the cluster that you keep. If both clusters are meant to exist, correct the seeds, or remove the member whose address the other cluster now uses. After a failed start of the other cluster''s node, the report lasts until you restart the nodes that make it.'
      - alert: HoldfastRecoveryUnfinished
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="recovery-unfinished"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'a recovery from a lost majority was interrupted, and the affected shards reject requests until it is finished'
          runbook: 'Run `holdfast cluster recover` to see which data is lost, and then `holdfast cluster recover --yes` to finish the recovery. Do not start the nodes that were declared lost, because they cannot rejoin the cluster.'
      - alert: HoldfastNoMajority
        expr: 'min by (job, namespace, nodes, subject) ((holdfast_problem_start_time_seconds{problem="no-majority"} and on (job, namespace, instance) holdfast_coordinator > 0) or (holdfast_problem_start_time_seconds{problem="no-majority"} unless on (job, namespace) holdfast_coordinator > 0))'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'some shards cannot reach a majority of their replicas, and reject requests'
          runbook: 'If the unreachable nodes are restarting, wait for them. If they have stopped, start them. If they are running and serve requests, a network partition has isolated the node that reports this problem, so repair the network. If they are permanently lost, run `holdfast cluster recover NODE…` to see which acknowledged commands you may lose by continuing without them.'
      - alert: HoldfastNoOwner
        expr: 'min by (job, namespace, nodes, subject) ((holdfast_problem_start_time_seconds{problem="no-owner"} and on (job, namespace, instance) holdfast_coordinator > 0) or (holdfast_problem_start_time_seconds{problem="no-owner"} unless on (job, namespace) holdfast_coordinator > 0))'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'some shards have no leader'
          runbook: 'Read the logs of the nodes that store these shards, and look for slow disks and lost connections.'
      - alert: HoldfastKindUnserved
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="kind-unserved"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'no reachable node runs the code that some shards of a kind need'
          runbook: 'Run `holdfast kinds` to see which version of the kind these shards use. Then start nodes that run that version.'
      - alert: HoldfastDiskFull
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="disk-full"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'a node''s disk is full or almost full, so the node accepts no new commands'
          runbook: 'Free or add space on that disk. The node then resumes automatically.'
      - alert: HoldfastDiskStalled
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="disk-stalled"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'disk writes are stalled'
          runbook: 'Check whether the machine is overloaded, because a node that gets no CPU time cannot write. If another process has locked `journal.db`, stop that process. Otherwise check the disk, and replace the node if the disk is broken.'
      - alert: HoldfastBacklogFull
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="backlog-full"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'a shard has reached its limit of pending timers, messages or effects'
          runbook: 'Run `holdfast outbox list --kind KIND` for the shard''s kind, to see which receiving entity or effect handler is stuck. Once you have repaired it, the backlog drains automatically. If the shard has too many timers, cancel some of them.'
      - alert: HoldfastKeysFull
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="keys-full"})'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'a node or shard has reached its limit of idempotency keys, and rejects commands that have a new key'
          runbook: 'Give the nodes more memory or add nodes, or raise `--keys-max` if the problem names a shard. Alternatively, keep keys for a shorter time with `holdfast kinds set KIND --remember-keys TIME`. Older keys are then forgotten immediately, so a command that is retried after that time is applied twice. `holdfast cluster status` names the kind and the time that is left.'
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
          runbook: 'Start the node, or repair the network. Do not stop any other node in the meantime. If the node is permanently lost, start a new node and run `holdfast cluster remove NODE` for the old one. A removed node can never return. If the cluster also reports `no-majority`, follow the advice for that problem instead.'
      - alert: HoldfastTooFewCopies
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="too-few-copies"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'too few nodes run a kind, so losing one node could make the kind unavailable or lose its data'
          runbook: 'Restart the nodes that the problem lists, one at a time, with a binary that runs the kind. For ledgers, leave out `--kinds`. The cluster then creates the missing replicas automatically.'
      - alert: HoldfastReplicaBehind
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="replica-behind"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a replica is more than 10,000 log entries behind its leader, or cannot catch up'
          runbook: 'Watch the replica''s lag with `holdfast cluster shards`. If the lag is shrinking, wait. If the problem''s message names `--copy-bytes-per-second`, raise that setting on all nodes. Otherwise check the disks, the CPU load and the network of the replica''s node and of its leader, or send fewer commands until the replica has caught up.'
      - alert: HoldfastArchiveDamaged
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-damaged"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'objects of the archive are missing or altered'
          runbook: 'Find out what is deleting or changing the objects, such as an S3 lifecycle rule. The archiver automatically uploads the data that the nodes still have. Afterwards, `holdfast archive status --from ADDRESS` shows which points in time you can restore. If one that you need is missing, put the damaged objects back from a copy. Otherwise you can wait until the damaged history is pruned, or move all objects elsewhere and run `holdfast archive begin`. A new archive does not contain the events that the nodes have already trimmed.'
      - alert: HoldfastArchiveSecondWriter
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-second-writer"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'archiving is paused, because a copy of this cluster is writing to the same archive'
          runbook: 'Stop the copy, or give it another archive. Archiving resumes 20 minutes after the copy''s last write. Until then, restoring the latest state gives you the copy''s data.'
      - alert: HoldfastArchiveBehind
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-behind"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'the archive is more than 15 seconds behind the cluster, and nodes cannot trim log entries until they are archived'
          runbook: 'Check that an archiver is running, that it can reach the archive''s directory or bucket, and that its credentials are valid. The archive then catches up automatically. If the archive''s data is lost, run `holdfast archive begin` to start a new archive at the same, empty location. If you no longer want an archive, stop all archivers and run `holdfast archive stop`.'
      - alert: HoldfastArchiveErasureOverdue
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-erasure-overdue"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'the deadline for removing an erased entity from the archive has passed, and its data may still be there'
          runbook: 'First fix any other archive problem that the cluster reports. To meet the deadline, the archiver must be able to read the whole archive in half of the `archive-erase-within` period. If it is too slow, run it closer to the storage, or prune old history from the archive.'
      - alert: HoldfastArchiveUpkeepFailing
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-upkeep-failing"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a maintenance task of the archiver is failing, such as verifying, merging or pruning objects'
          runbook: 'The problem''s message names the task and its error. Check that the archive''s directory or bucket is available, and that the archiver has permission to list, read, write and delete objects in it.'
      - alert: HoldfastDiskLow
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="disk-low"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a disk has less than 1 GiB free'
          runbook: 'Free or add space on that disk. Alternatively, restart the node with `--retain`, which deletes its older events.'
      - alert: HoldfastKeysHigh
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="keys-high"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a node or shard has reached half of its limit of idempotency keys'
          runbook: 'Give the nodes more memory or add nodes, or raise `--keys-max` if the problem names a shard. Alternatively, keep keys for a shorter time with `holdfast kinds set KIND --remember-keys TIME`. Older keys are then forgotten immediately, so a command that is retried after that time is applied twice. `holdfast cluster status` names the kind and the time that is left.'
      - alert: HoldfastWalHeld
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="wal-held"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a long-running read is making SQLite''s write-ahead log grow'
          runbook: 'Stop the process that is reading `journal.db`. If the problem''s message says that the node itself is reading, wait for that read to finish. The node then shrinks the write-ahead log automatically.'
      - alert: HoldfastMaintenanceBehind
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="maintenance-behind"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'background maintenance of a node''s journal has been falling behind for a minute'
          runbook: 'The problem''s message names the cause. If disk space is low, free or add some. If a long-running read is blocking the write-ahead log, stop the process that is reading `journal.db`. If the disk is too slow, add nodes, or send fewer commands and erasures.'
      - alert: HoldfastTokensUnusable
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="tokens-unusable"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a node cannot use its file of tokens, or one of the tokens in it'
          runbook: 'The problem''s message names the file and the reason. Correct the file, which the node then reloads without a restart. If the whole file is unusable, the node still accepts its previous tokens, including revoked ones. Do not restart it then, because it would not start.'
      - alert: HoldfastCertificateUnusable
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="certificate-unusable"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a node''s TLS files do not work, or the node has rejected their replacement'
          runbook: 'The problem''s message names the file and the reason. Correct the file, which the node then reloads without a restart. Do not restart the node before that, because it would lose its previous files.'
      - alert: HoldfastCertificateExpiring
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="certificate-expiring"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'the certificate of a node, or a CA certificate in its chain, expires within 14 days'
          runbook: 'Replace the certificate''s file with a renewed one. The node reloads the file without a restart.'
      - alert: HoldfastClocksApart
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="clocks-apart"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'the nodes'' clocks are more than a second apart'
          runbook: 'Synchronize the clocks with NTP, because timers, certificates and event timestamps depend on them.'
      - alert: HoldfastShardTimeAhead
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="shard-time-ahead"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a wrong clock has moved a shard''s time into the future, so its timers, holds and rate limit windows last twice as long'
          runbook: 'Correct any clock that is still wrong, and then wait. A shard''s time never goes backwards, so it runs at half speed until the real time has caught up. Until then, new events get timestamps in the future. A read of a past state with `--at` fails if its result depends on when those events really happened.'
      - alert: HoldfastSharedHost
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="shared-host"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'several replicas of a shard are on the same host, so losing that host would stop the shard'
          runbook: 'Run nodes on at least three hosts, and give the nodes of each host the same `--zone`. The cluster then moves each shard''s replicas to different hosts.'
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
          summary: 'a node''s code does not fit what a kind has stored'
          runbook: 'Run `holdfast kinds` to see the difference. Correct the code, or run the previous binary again.'
      - alert: HoldfastQuarantine
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="quarantine"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'some entities are quarantined, so requests for them fail'
          runbook: 'Run `holdfast kinds` to list the quarantined entities and the reasons. If the running code cannot read an entity, deploy code that can. If an entity''s state differs between replicas, run `holdfast entity rebuild KIND ID`.'
      - alert: HoldfastWorkFailing
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="work-failing"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'messages, timers or effects have failed three times or more'
          runbook: 'Run `holdfast outbox list --kind KIND` for the sending kind to see the errors. Then repair the receiving entity or the effect handler. If a command cannot be read, finish the rollout, or deploy a version that reads it. Holdfast keeps retrying automatically.'
      - alert: HoldfastWorkParked
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="work-parked"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'messages, timers or effects are parked, which means that they are not retried until you intervene'
          runbook: 'Run `holdfast outbox list --parked --kind KIND` to see why they were parked. Fix the cause and run `holdfast outbox retry --kind KIND`. Do not drop a message that carries an amount, such as a ledger''s charge, because the amount would be lost.'
      - alert: HoldfastConsumerFailing
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="consumer-failing"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a consumer''s handler has crashed its process, or keeps throwing at one event'
          runbook: 'Deploy a repaired handler, or pass over the event with `holdfast consumer skip NAME ID REVISION`. A crash pauses the consumer, so run `holdfast consumer resume NAME` afterwards.'
      - alert: HoldfastConsumerBehind
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="consumer-behind"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a consumer is 15 minutes behind, or is both 1,000 log entries and 5 seconds behind'
          runbook: 'Start the process that reads the consumer''s events, or add more readers. If you no longer need the consumer, run `holdfast consumer delete NAME`. Its position in the feed is then lost.'
      - alert: HoldfastConsumerStopped
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="consumer-stopped"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a consumer cannot continue from its stored position in the feed'
          runbook: 'Run `holdfast consumer reset NAME --to oldest`, and restart the consumer''s reader. The feed then repeats all events that the cluster still stores. If you use `--to now` instead, the consumer skips all events that it has not read yet.'
      - alert: HoldfastReadModelBehind
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="read-model-behind"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'a read model is 15 minutes behind, or is both 1,000 log entries and 5 seconds behind'
          runbook: 'If the read model is still being built, wait. If you are rolling out a new version, upgrade the node that writes the read model. Otherwise check the read model''s database.'
      - alert: HoldfastReadModelStopped
        expr: 'min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="read-model-stopped"})'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'an error has stopped the updates of a read model'
          runbook: 'Fix the error in the projection''s code or in its database. To continue past an event that fails, run `holdfast projection skip NAME`, which leaves that event out of the rows. To build the read model again from the first event, run `holdfast projection rebuild NAME`. A rebuild is always needed after a restore. Neither command helps if trimming has deleted events that the read model needs. If new upcasts have stopped it, convert its rows and run `holdfast projection accept NAME`. Rows that you have not converted then mix two meanings of an event.'
      - alert: HoldfastDown
        expr: '(group by (job, namespace) (last_over_time(holdfast_replicas[1d])) unless on (job, namespace) up == 1) or (max by (job, namespace) (max_over_time(up{job=~".*holdfast.*"}[1d])) == 0 and on (job, namespace) up{job=~".*holdfast.*"}) or (absent(up{job=~".*holdfast.*"}) unless on () last_over_time(holdfast_replicas[1d]))'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus cannot scrape any node'
          runbook: 'Start the nodes. If they are already running, check the token and CA certificate of the Prometheus scrape job. The job''s name must contain `holdfast`. If you have shut the cluster down permanently, silence this alert for a day.'
      - alert: HoldfastRequestsFailing
        expr: 'sum by (job, namespace) (rate(holdfast_requests_failed_total{outcome!="invalid"}[2m])) > 0'
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'requests keep failing'
          runbook: 'Run `holdfast cluster status`. If it shows no problem, check the metric `holdfast_requests_refused_overload_total` for overload.'
      - alert: HoldfastCertificateLastDays
        expr: 'holdfast_tls_certificate_expiry_timestamp_seconds - time() < 2 * 86400'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'a certificate in a node''s chain expires within two days'
          runbook: 'Replace the certificate''s file with a renewed one. The node reloads the file without a restart.'
      - alert: HoldfastArchiveLongBehind
        expr: 'time() - max by (job, namespace) (last_over_time(holdfast_archive_restorable_time_seconds[2m])) > 3600 or time() - min by (job, namespace) (min by (job, namespace, nodes, subject) (holdfast_problem_start_time_seconds{problem="archive-behind"})) > 3600'
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'a restore from the archive would lose more than an hour of data, or is not possible at all'
          runbook: 'Run `holdfast cluster status` to see what is wrong with the archive, and fix it. Until the archive has caught up, take regular backups with `holdfast cluster backup --to DIRECTORY`.'
      - alert: HoldfastDiskFilling
        expr: 'predict_linear(holdfast_disk_free_bytes[6h], 86400) < 0 and holdfast_disk_free_bytes'
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'a disk will be full within a day if it keeps filling at the current rate'
          runbook: 'Free or add space on that disk. Alternatively, restart the node with `--retain`, which deletes its older events.'
      - alert: HoldfastNodeNotScraped
        expr: 'up == 0 and on (job, namespace) max by (job, namespace) (holdfast_peers_connected) >= count by (job, namespace) (holdfast_peers_connected)'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Prometheus cannot scrape a running node, so that node''s disk and certificate are not monitored'
          runbook: 'Read the target''s error in Prometheus. Check the node''s HTTP port, tokens and certificate.'
      - alert: HoldfastNodeFlapping
        expr: 'changes(holdfast_starts_total[30m]) >= 3 or on (job, namespace) count_over_time((min by (job, namespace, nodes, subject) ((holdfast_problem_start_time_seconds{problem="node-unreachable"} and on (job, namespace, instance) holdfast_coordinator > 0) or (holdfast_problem_start_time_seconds{problem="node-unreachable"} unless on (job, namespace) holdfast_coordinator > 0)) unless min by (job, namespace, nodes, subject) ((holdfast_problem_start_time_seconds{problem="node-unreachable"} offset 15s and on (job, namespace, instance) holdfast_coordinator offset 15s > 0) or (holdfast_problem_start_time_seconds{problem="node-unreachable"} offset 15s unless on (job, namespace) holdfast_coordinator offset 15s > 0)))[30m:15s]) >= 4'
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: 'a node has restarted three times, or was unreachable four times, within 30 minutes'
          runbook: 'Read the node''s log, and check its memory and network. Do not stop any other node until this one is stable.'
      - alert: HoldfastRulesMismatch
        expr: 'holdfast_replicas unless (count without (problem) (holdfast_problems) == 38 and count without (problem) (holdfast_problems{problem=~"two-clusters|recovery-unfinished|no-majority|no-owner|kind-unserved|disk-full|disk-stalled|backlog-full|keys-full|open-files|node-unreachable|too-few-copies|replica-behind|archive-damaged|archive-second-writer|archive-behind|archive-erasure-overdue|archive-upkeep-failing|disk-low|keys-high|wal-held|maintenance-behind|tokens-unusable|certificate-unusable|certificate-expiring|clocks-apart|shard-time-ahead|shared-host|versions-differ|forms-differ|quarantine|work-failing|work-parked|consumer-failing|consumer-behind|consumer-stopped|read-model-behind|read-model-stopped"}) == 38)'
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'a node runs a different version of Holdfast than these alert rules were written for, so the rules may miss problems'
          runbook: 'Finish the upgrade, and load the rules that `holdfast manual alert-rules` prints.'

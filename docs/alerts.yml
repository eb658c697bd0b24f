# Rules for Prometheus. The job that reads /metrics of all nodes is called "tercet" here.
groups:
  - name: tercet
    rules:
      - alert: TercetNodeDown
        expr: up{job="tercet"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} does not answer"
      - alert: TercetNoLeader
        expr: max(tercet_group_has_leader) == 0
        for: 30s
        annotations:
          summary: "No node leads: writes to single-leader databases are refused"
      - alert: TercetRegionNoLeader
        expr: max by (region) (tercet_region_has_leader) == 0
        for: 30s
        annotations:
          summary: "No node leads {{ $labels.region }}: its writes to multi-leader databases are refused"
      - alert: TercetRegionSilent
        expr: max by (region) (tercet_region_silent_seconds) > 60
        annotations:
          summary: "{{ $labels.region }} has not answered for {{ $value | humanizeDuration }}"
      - alert: TercetPeerSilent
        expr: max by (peer) (tercet_peer_silent_seconds) > 300
        annotations:
          summary: "{{ $labels.peer }} has not answered another node for {{ $value | humanizeDuration }}"
      - alert: TercetLinkDamage
        expr: increase(tercet_link_damage_total[1h]) > 0
        annotations:
          summary: "Bytes from {{ $labels.peer }} changed on their way to {{ $labels.instance }}, and were dropped: check the network between them"
      - alert: TercetNodeFilling
        expr: tercet_node_filling == 1
        for: 30m
        annotations:
          summary: "{{ $labels.instance }} has been lacking data for half an hour: /readyz?verbose says which"
      - alert: TercetDatabaseUnreadable
        expr: max by (database) (tercet_database_at_risk{risk=~"unreachable|unreadable"}) == 1
        for: 1m
        annotations:
          summary: "{{ $labels.database }} cannot be read: bring back the owners that tercet status names"
      - alert: TercetDatabaseLost
        expr: max by (database) (tercet_database_at_risk{risk="lost"}) == 1
        annotations:
          summary: "All copies of {{ $labels.database }} were lost: run tercet restore FILE --database NAME --replace"
      - alert: TercetTooFewCopies
        expr: max by (database) (tercet_database_at_risk{risk="few_copies"}) == 1
        for: 30m
        annotations:
          summary: "{{ $labels.database }} has too few copies: start or remove silent nodes, and the cluster adds them"
      # Raise the time if your restores take longer.
      - alert: TercetRestoreUnfinished
        expr: max by (database) (tercet_database_at_risk{risk="restoring"}) == 1
        for: 1h
        annotations:
          summary: "{{ $labels.database }} is half restored: if no restore or rebuild is running, run the same command again"
      # Leave this rule out if you keep single copies on purpose.
      - alert: TercetSingleCopy
        expr: max by (database) (tercet_database_at_risk{risk=~"one_copy|local"}) == 1
        for: 1h
        annotations:
          summary: "One lost disk would destroy {{ $labels.database }}: tercet status says how to add a copy"
      - alert: TercetRegionLearnerWaits
        expr: max by (region) (tercet_region_learners) > 0
        for: 1h
        annotations:
          summary: "A node of {{ $labels.region }} has no vote: it is bootstrapping, or a voter there is gone"
      - alert: TercetVersionsDiffer
        expr: count(count by (version) (tercet_info)) > 1
        for: 1d
        annotations:
          summary: "The nodes have run {{ $value }} different versions for a day"
      - alert: TercetMemberLags
        expr: tercet_group_lag_seconds > 60
        for: 5m
        annotations:
          summary: "{{ $labels.member }} has lacked entries of the log for {{ $value | humanizeDuration }}"
      - alert: TercetCopiesLag
        expr: tercet_multi_leader_backlog > 10000
        for: 15m
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value }} changes of {{ $labels.database }} on {{ $labels.peer }}"
      - alert: TercetRegionLags
        expr: tercet_multi_leader_lag_seconds > 300
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} has lacked changes of {{ $labels.peer }} for {{ $value | humanizeDuration }}"
      - alert: TercetReplicationFails
        # Summed, because a lasting replication moves with the leader.
        expr: sum without (instance) (tercet_replications{state=~"crashing|failed"}) > 0
        for: 15m
        annotations:
          summary: "{{ $value }} replications keep failing: see tercet status and /_scheduler/docs"
      - alert: TercetReplicationLacksDocuments
        expr: sum without (instance) (tercet_replication_missing_documents) > 0
        for: 15m
        annotations:
          summary: "Replications could not copy {{ $value }} documents: see tercet status"
      - alert: TercetDiskNearlyFull
        expr: tercet_disk_free_bytes / tercet_disk_size_bytes < 0.1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left"
      - alert: TercetReadOnly
        expr: tercet_store_writable == 0
        for: 1m
        annotations:
          summary: "The disk of {{ $labels.instance }} takes no writes"
      - alert: TercetDamagedData
        expr: tercet_damaged_values > 0
        annotations:
          summary: "The disk of {{ $labels.instance }} changed {{ $value }} values that no replica could give back"
      - alert: TercetBucketUnusable
        expr: tercet_bucket_state{state=~"failing|unconfigured|foreign|waiting"} == 1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} cannot use the bucket for attachments ({{ $labels.state }}): see tercet status"
      - alert: TercetBucketDamaged
        expr: tercet_bucket_damaged_contents > 0
        annotations:
          summary: "{{ $labels.instance }} has met {{ $value }} attachments with missing or changed objects"
      - alert: TercetHintsWait
        expr: tercet_hints_pending > 0
        for: 1h
        annotations:
          summary: "{{ $value }} writes have waited for {{ $labels.owner }} for an hour"
      - alert: TercetCertificateEnds
        expr: tercet_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        annotations:
          summary: "The certificate of {{ $labels.instance }} has less than two weeks left"
      # A node that is cut off does not hear of new points, so all nodes have to agree.
      - alert: TercetBackupPointOverdue
        expr: min by (target) (tercet_backup_point_overdue) == 1
        for: 1m
        annotations:
          summary: "The continuous backup in {{ $labels.target }} gets no new points"
      # A node forgets its last backup when it restarts, so the rule looks back.
      - alert: TercetBackupOld
        expr: time() - (max(max_over_time(tercet_last_backup_timestamp_seconds[2d])) or vector(0)) > 2 * 86400
        for: 1h
        annotations:
          summary: "No whole backup has been taken for two days"
  # Each finding of "tercet status" and the console is in exactly one of these rules. The rules above are often earlier, and
  # need no overview of the cluster, so a lasting fault may raise two alerts.
  - name: tercet-status
    rules:
      - alert: TercetNodeNotReady
        expr: max by (member) (tercet_finding{cause="notReady"})
        for: 2m
        annotations:
          summary: "{{ $labels.member }} fails /readyz: tercet status says why"
      - alert: TercetReplicasDiffer
        expr: max by (database) (tercet_finding{cause="replicasDiffer"})
        annotations:
          summary: "The replicas of {{ $labels.database }} differ: tercet check names the documents"
      - alert: TercetBackupDamaged
        expr: max(tercet_finding{cause="backupDamaged"})
        annotations:
          summary: "tercet backup --verify has found damage: tercet status names the target"
      - alert: TercetEditsInQuarantine
        expr: max by (database) (tercet_finding{cause="quarantine"})
        annotations:
          summary: "Edits of {{ $labels.database }} wait until an admin accepts or discards them"
      - alert: TercetQuotaReached
        expr: max by (database) (tercet_finding{cause="quotaReached"})
        for: 15m
        annotations:
          summary: "{{ $labels.database }} has used up its quota, and refuses writes"
      - alert: TercetWritesRefused
        expr: max by (database) (tercet_finding{cause="writesRefused"})
        for: 1h
        annotations:
          summary: "Writes to {{ $labels.database }} have been refused again and again for an hour: the console lists them"
      # Leave this rule out if you acknowledge with one disk on purpose.
      - alert: TercetOneDiskAcknowledges
        expr: max by (database) (tercet_finding{cause="oneDisk"})
        for: 1h
        annotations:
          summary: "One lost disk can take acknowledged writes of {{ $labels.database }}: tercet status says how to add a second"
      # Work that takes its time, and states that you may have chosen.
      - alert: TercetStatusWarnsForADay
        expr: max by (cause, database, member) (tercet_finding{cause=~"notFoundEqual|filling|restoring|fewCopies|certificateEnding|versionsDiffer|newSecretMissing|oldSecretAccepted|twoVoters|oneCopy|localOnly"})
        for: 1d
        annotations:
          summary: "tercet status has reported {{ $labels.cause }} for a day {{ $labels.database }}{{ $labels.member }}"
      # All other findings, also those of later releases.
      - alert: TercetStatusWarns
        expr: max by (cause, database, member) (tercet_finding{cause!~"replicasDiffer|notFoundEqual|notReady|backupDamaged|quarantine|quotaReached|writesRefused|oneDisk|filling|restoring|fewCopies|certificateEnding|versionsDiffer|newSecretMissing|oldSecretAccepted|twoVoters|oneCopy|localOnly"})
        for: 15m
        annotations:
          summary: "tercet status reports {{ $labels.cause }} {{ $labels.database }}{{ $labels.member }}"

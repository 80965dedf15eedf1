/// The views of counters and ledgers from release 0.7.0, with the prefix `old_`. They treat all entities alike, which makes
/// them slow, and a simple reference for the current ones.
let oldBalanceViews = """
    CREATE VIEW old_counters AS
    SELECT
      entity,
      (SELECT CAST(CASE WHEN known = parts THEN ((high + (low >> 32)) << 32) | (low & 4294967295) END AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
      (SELECT CAST(newest AS INTEGER) UNION ALL SELECT id FROM file) AS revision
    FROM (
      SELECT
        entity, revision, lead(revision) OVER back AS older, max(revision) OVER back AS newest, count(*) OVER back AS parts,
        count(amount) OVER back AS known, sum(amount >> 32) OVER back AS high, sum(amount & 4294967295) OVER back AS low
      FROM (
        SELECT entity, revision + 0 AS revision, json_extract(state, '$.balance') AS amount FROM entity_states
        WHERE kind = 'counter' AND state != '{}'
        UNION ALL
        SELECT entity, revision + 0, json_extract(event, '$.incremented.by') FROM events_since_checkpoints WHERE kind = 'counter')
      WINDOW back AS (PARTITION BY entity ORDER BY revision DESC ROWS UNBOUNDED PRECEDING))
    WHERE newest - revision + 1 = parts AND older IS NOT revision - 1 AND newest > 0;

    CREATE VIEW old_ledgers AS
    SELECT
      entity,
      (SELECT CAST(balance AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
      (SELECT CAST(revision AS INTEGER) UNION ALL SELECT id FROM file) AS revision
    FROM (
      SELECT entity, balance, revision, max(revision) OVER (PARTITION BY entity) AS newest
      FROM (
        SELECT entity, revision + 0 AS revision, json_extract(state, '$.balance') AS balance FROM entity_states WHERE kind = 'ledger'
        UNION ALL
        SELECT entity, revision + 0, (SELECT json_extract(t.value, '$.balance') FROM json_each(event) AS t WHERE t.type = 'object')
        FROM events_since_checkpoints WHERE kind = 'ledger'))
    WHERE revision = newest AND revision > 0;

    CREATE VIEW old_ledger_holds AS
    WITH sources AS (
      SELECT entity, revision, is_state, document, max(revision) OVER back - revision + 1 = count(*) OVER back AS is_after_gap
      FROM (
        SELECT entity, revision + 0 AS revision, 1 AS is_state, json_extract(state, '$.holds') AS document FROM entity_states
        WHERE kind = 'ledger'
        UNION ALL
        SELECT entity, revision + 0, 0, +event FROM events_since_checkpoints WHERE kind = 'ledger')
      WINDOW back AS (PARTITION BY entity ORDER BY revision DESC ROWS UNBOUNDED PRECEDING)),
    mentions AS (
      SELECT
        s.entity, s.revision, CASE WHEN is_state THEN h.key ELSE json_extract(h.value, '$.hold') END AS hold,
        json_extract(h.value, CASE WHEN is_state THEN '$.by' ELSE '$.estimate' END) AS estimate,
        json_extract(h.value, '$.until') AS until
      FROM sources AS s CROSS JOIN json_each(s.document) AS h
      WHERE is_after_gap AND h.type = 'object')
    SELECT
      entity, CAST(hold AS TEXT) AS hold,
      (SELECT CAST(estimate AS INTEGER) UNION ALL SELECT id FROM file) AS estimate,
      CAST(strftime('%Y-%m-%dT%H:%M:%S', until / 1000, 'unixepoch') || printf('.%03dZ', until % 1000) AS TEXT) AS expires_at
    FROM (SELECT *, max(revision) OVER (PARTITION BY entity, hold) AS newest FROM mentions)
    WHERE revision = newest AND until NOT NULL;

    CREATE VIEW old_ledger_balances AS
    SELECT
      entity,
      (SELECT CAST(balance AS INTEGER) UNION ALL SELECT id FROM file) AS balance,
      (SELECT CAST(held AS INTEGER) UNION ALL SELECT id FROM file) AS held,
      (SELECT CAST(balance + estimates AS INTEGER) UNION ALL SELECT id FROM file) AS available,
      (SELECT CAST(revision AS INTEGER) UNION ALL SELECT id FROM file) AS revision
    FROM (
      SELECT entity, balance, revision, sum(abs(estimate)) OVER own AS held, sum(estimate) OVER own AS estimates
      FROM (
        SELECT entity, balance + 0 AS balance, revision + 0 AS revision, 0 AS estimate FROM old_ledgers
        UNION ALL
        SELECT entity, NULL, NULL, estimate + 0 FROM old_ledger_holds)
      WINDOW own AS (PARTITION BY entity))
    WHERE revision NOT NULL;
    """

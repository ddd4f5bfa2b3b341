-- The tables and functions of the job store.
--
-- The statements are functions, because PostgreSQL then keeps their plans even behind a connection
-- pooler that does not support prepared statements. Names are bytea, so that they sort as in etcd
-- and do not depend on the database's encoding.
--
-- `revision + 0` makes a statement find its job by name. If the table was empty when it was last
-- analyzed, the planner would otherwise scan the whole index jobs_by_due for that revision.

CREATE TABLE trilby.schema_version (
  version     integer NOT NULL,
  -- A scheduler that knows only older versions must not use this schema.
  min_version integer NOT NULL
);
INSERT INTO trilby.schema_version VALUES (1, 1);

-- Logical replication does not copy a sequence, so trilby.acquire advances it past the revisions that
-- trilby.lease has reserved.
CREATE SEQUENCE trilby.revisions;

CREATE TABLE trilby.jobs (
  due              bigint NOT NULL,  -- when to deliver the job, in Unix microseconds
  revision         bigint NOT NULL,  -- changes when the job is replaced
  counter_revision bigint NOT NULL,  -- changes with the counter; 0 if there is none
  attempts         bigint NOT NULL,  -- failed deliveries of the current tick
  size             integer NOT NULL, -- bytes of name and record
  name             bytea PRIMARY KEY,
  queue            bytea NOT NULL,
  counter          bytea,            -- the progress, in Dapr's encoding
  record           bytea NOT NULL    -- the job, in Dapr's encoding
) WITH (
  -- Every tick leaves a dead row. By default, a large table would collect millions of them.
  autovacuum_vacuum_scale_factor = 0,
  autovacuum_vacuum_threshold = 50000,
  -- Counting jobs reads only the index if the table was vacuumed recently.
  autovacuum_vacuum_insert_scale_factor = 0,
  autovacuum_vacuum_insert_threshold = 200000,
  -- Truncation would lock the table.
  vacuum_truncate = off
);
CREATE INDEX jobs_by_due ON trilby.jobs (queue, due, revision) INCLUDE (attempts, size);

-- The next two tables have one row each. The key lets them be published for logical replication.
CREATE TABLE trilby.lease (
  singleton    boolean PRIMARY KEY DEFAULT true CHECK (singleton),
  installation bigint NOT NULL DEFAULT random() * 2 ^ 52,
  epoch        bigint NOT NULL DEFAULT 0,
  renewals     bigint NOT NULL DEFAULT 0,
  last_write   bigint NOT NULL DEFAULT 0, -- the first renewal after the last write to a job
  last_dispute bigint,                    -- the last renewal at which the holder was unreachable
  max_revision bigint NOT NULL DEFAULT 0, -- no job has a higher revision
  token        bigint NOT NULL DEFAULT 0,
  address      text                       -- NULL if the lease is released
);
INSERT INTO trilby.lease DEFAULT VALUES;

-- After a move by logical replication, a late renewal from the old server must not undo a new term.
CREATE FUNCTION trilby.skip_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE TRIGGER keep_newer_term BEFORE UPDATE ON trilby.lease
FOR EACH ROW WHEN (NEW.epoch < OLD.epoch) EXECUTE FUNCTION trilby.skip_row();
ALTER TABLE trilby.lease ENABLE REPLICA TRIGGER keep_newer_term;

CREATE TABLE trilby.restore (
  singleton boolean PRIMARY KEY DEFAULT true CHECK (singleton),
  changes   bigint NOT NULL DEFAULT 0, -- tells the leader to read its jobs again
  id        bigint,                    -- NULL if no restore is unfinished
  state     bytea
);
INSERT INTO trilby.restore DEFAULT VALUES;

-- Makes this transaction wait for the disk and the synchronous standbys, whatever the role's default.
CREATE FUNCTION trilby.commit_durably() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF current_setting('synchronous_commit') IN ('off', 'local') THEN
    PERFORM set_config('synchronous_commit', 'on', true);
  END IF;
END $$;

-- Returns a revision that no job reaches before the next renewal.
CREATE FUNCTION trilby.reserve_revisions() RETURNS bigint LANGUAGE sql AS $$
  SELECT last_value + (1::bigint << 32) FROM trilby.revisions;
$$;

-- Takes the lease unless it has changed, and returns it. If the database lacks the writes up to the
-- renewal `watermark`, it counts as newer than those writes from now on.
CREATE FUNCTION trilby.acquire(seen_renewals bigint, own_token bigint, own_address text, watermark bigint)
RETURNS SETOF trilby.lease LANGUAGE sql AS $$
  SELECT trilby.commit_durably();
  SELECT setval('trilby.revisions', max_revision) FROM trilby.lease
  WHERE renewals = seen_renewals AND max_revision > (SELECT last_value FROM trilby.revisions);
  UPDATE trilby.lease
  SET epoch = epoch + 1, renewals = greatest(renewals, watermark) + 1,
    last_write = CASE WHEN last_write < watermark THEN greatest(renewals, watermark) + 1 ELSE last_write END,
    last_dispute = NULL, max_revision = trilby.reserve_revisions(), token = own_token, address = own_address
  WHERE renewals = seen_renewals
  RETURNING *;
$$;

-- Renews the lease unless it has changed, and returns it. A NULL address releases the lease.
CREATE FUNCTION trilby.renew(seen_renewals bigint, own_token bigint, own_address text, has_written boolean)
RETURNS SETOF trilby.lease LANGUAGE sql AS $$
  SELECT trilby.commit_durably();
  UPDATE trilby.lease
  SET renewals = renewals + 1, last_write = CASE WHEN has_written THEN renewals + 1 ELSE last_write END,
    max_revision = trilby.reserve_revisions(), address = own_address
  WHERE renewals = seen_renewals AND token = own_token
  RETURNING *;
$$;

-- Sets the last restore if its state is `expected`. Returns the resulting state.
CREATE FUNCTION trilby.swap_restore(expected bytea, next_id bigint, next_state bytea)
RETURNS bytea LANGUAGE sql AS $$
  SELECT trilby.commit_durably();
  UPDATE trilby.restore SET changes = changes + 1, id = next_id, state = next_state
  WHERE state IS NOT DISTINCT FROM expected;
  SELECT state FROM trilby.restore;
$$;

-- Returns true if a queue contains the jobs of a restore.
CREATE FUNCTION trilby.is_of_restore(queue bytea, id bigint) RETURNS boolean LANGUAGE sql STABLE AS $$
  SELECT coalesce(queue LIKE convert_to('%/' || to_hex(id), 'UTF8'), false);
$$;

-- Returns true if a queue contains the jobs of the unfinished restore, which apps must not see.
CREATE FUNCTION trilby.is_held(queue bytea) RETURNS boolean LANGUAGE sql STABLE AS $$
  SELECT trilby.is_of_restore(queue, (SELECT id FROM trilby.restore));
$$;

-- One change to one job. `operation.rs` describes which fields each kind uses.
CREATE TYPE trilby.operation AS (
  kind             text,
  name             bytea,
  revision         bigint, -- the version of the job that must be stored
  counter_revision bigint, -- the version of its counter that must be stored
  restore_state    bytea,  -- the restore that must be unfinished
  -- The values to store.
  queue            bytea,
  due              bigint,
  attempts         bigint,
  record           bytea,
  counter          bytea
);

-- The result of an operation. `operation.rs` describes which fields each outcome has.
CREATE TYPE trilby.reply AS (
  outcome          text,
  revision         bigint,
  counter_revision bigint,
  counter          bytea,
  error_code       text,
  error_message    text
);

-- Stores a job without progress. A held job does not keep it from being created.
CREATE FUNCTION trilby.put_job(op trilby.operation, OUT reply trilby.reply) LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO trilby.jobs VALUES (
    op.due, nextval('trilby.revisions'), 0, 0,
    length(op.name) + length(op.record), op.name, op.queue, NULL, op.record
  ) ON CONFLICT (name) DO UPDATE
  SET due = excluded.due, revision = excluded.revision, counter_revision = 0, attempts = 0,
    size = excluded.size, queue = excluded.queue, counter = NULL, record = excluded.record
  WHERE op.kind = 'replace' OR trilby.is_held(jobs.queue)
  RETURNING revision INTO reply.revision;
  reply.outcome := CASE WHEN FOUND THEN 'stored' ELSE 'exists' END;
END $$;

-- Deletes a job. Without a revision, it deletes any version.
CREATE FUNCTION trilby.delete_job(op trilby.operation, OUT reply trilby.reply) LANGUAGE plpgsql AS $$
BEGIN
  DELETE FROM trilby.jobs WHERE name = op.name AND revision + 0 = coalesce(op.revision, revision);
  reply.outcome := CASE WHEN FOUND OR op.revision IS NULL THEN 'deleted' ELSE 'job-modified' END;
END $$;

-- Stores the progress of a job. A job only moves forward in its queue, so the leader can find it
-- from any earlier position.
CREATE FUNCTION trilby.count_job(op trilby.operation, OUT reply trilby.reply) LANGUAGE plpgsql AS $$
BEGIN
  UPDATE trilby.jobs
  SET counter = op.counter, counter_revision = counter_revision + 1,
    due = greatest(due, op.due), attempts = op.attempts
  WHERE name = op.name AND revision + 0 = op.revision AND counter_revision = op.counter_revision
  RETURNING 'counted', counter_revision INTO reply.outcome, reply.counter_revision;
  IF NOT FOUND THEN
    SELECT counter_revision, counter INTO reply.counter_revision, reply.counter
    FROM trilby.jobs WHERE name = op.name AND revision + 0 = op.revision;
    reply.outcome := CASE WHEN FOUND THEN 'counter-modified' ELSE 'job-modified' END;
  END IF;
END $$;

-- Stores a job of the unfinished restore with its progress, unless another job has its name.
CREATE FUNCTION trilby.import_job(op trilby.operation, OUT reply trilby.reply) LANGUAGE plpgsql AS $$
DECLARE
  restore bigint;
BEGIN
  SELECT id INTO restore FROM trilby.restore WHERE state = op.restore_state FOR SHARE;
  IF NOT FOUND THEN
    reply.outcome := 'restore-ended';
    RETURN;
  END IF;
  INSERT INTO trilby.jobs VALUES (
    op.due, nextval('trilby.revisions'), (op.counter IS NOT NULL)::integer, op.attempts,
    length(op.name) + length(op.record), op.name, op.queue, op.counter, op.record
  ) ON CONFLICT (name) DO NOTHING;
  reply.outcome := 'imported';
  IF NOT FOUND THEN
    PERFORM FROM trilby.jobs WHERE name = op.name AND trilby.is_of_restore(queue, restore);
    reply.outcome := CASE WHEN FOUND THEN 'imported' ELSE 'exists' END;
  END IF;
END $$;

-- Executes one operation. The kinds that need the lease change jobs that the leader may have in
-- memory. The other kinds are conditional, or store jobs that the leader does not see yet.
CREATE FUNCTION trilby.apply(op trilby.operation, is_leader boolean)
RETURNS trilby.reply LANGUAGE sql AS $$
  SELECT CASE
    WHEN op.kind = 'finish' THEN trilby.delete_job(op)
    WHEN op.kind = 'count' THEN trilby.count_job(op)
    WHEN op.kind = 'import' THEN trilby.import_job(op)
    WHEN NOT is_leader THEN ROW('not-leader', NULL, NULL, NULL, NULL, NULL)::trilby.reply
    WHEN op.kind = 'delete' THEN trilby.delete_job(op)
    WHEN op.kind IN ('create', 'replace') THEN trilby.put_job(op)
  END;
$$;

-- Like trilby.apply, but waits for no lock and returns an error as a reply. This needs a
-- subtransaction, which uses up a transaction ID.
CREATE FUNCTION trilby.try_apply(op trilby.operation, is_leader boolean)
RETURNS trilby.reply LANGUAGE plpgsql SET lock_timeout = 1 AS $$
BEGIN
  RETURN trilby.apply(op, is_leader);
EXCEPTION WHEN OTHERS OR query_canceled THEN
  RETURN ROW('failed', NULL, NULL, NULL, SQLSTATE, SQLERRM)::trilby.reply;
END $$;

-- Executes operations in order, and returns one reply for each. Each array is one field of
-- trilby.operation. After half a second, the function leaves out the remaining operations, so that
-- slow ones cannot hold up all other statements.
CREATE FUNCTION trilby.write(
  seen_renewals bigint, own_token bigint, isolates_errors boolean,
  kinds text[], names bytea[], revisions bigint[], counter_revisions bigint[], restore_states bytea[],
  queues bytea[], dues bigint[], attempts bigint[], records bytea[], counters bytea[]
) RETURNS SETOF trilby.reply LANGUAGE plpgsql AS $$
DECLARE
  deadline timestamptz := clock_timestamp() + interval '0.5 s';
  is_leader boolean;
  op trilby.operation;
BEGIN
  PERFORM trilby.commit_durably();
  -- The lock makes a takeover wait for this transaction.
  PERFORM FROM trilby.lease WHERE renewals = seen_renewals AND token = own_token FOR SHARE;
  is_leader := FOUND;

  FOR op IN
    SELECT * FROM unnest(
      kinds, names, revisions, counter_revisions, restore_states, queues, dues, attempts, records, counters
    )
  LOOP
    IF isolates_errors THEN
      RETURN NEXT trilby.try_apply(op, is_leader);
    ELSE
      RETURN NEXT trilby.apply(op, is_leader);
    END IF;
    EXIT WHEN clock_timestamp() > deadline;
  END LOOP;
END $$;

-- Returns the names and revisions of the first jobs with names in [first_name, end_name).
CREATE FUNCTION trilby.names(first_name bytea, end_name bytea, max_jobs bigint)
RETURNS TABLE (name bytea, revision bigint) LANGUAGE plpgsql STABLE AS $$
BEGIN
  RETURN QUERY SELECT j.name, j.revision FROM trilby.jobs j
  WHERE j.name >= first_name AND j.name < end_name ORDER BY j.name LIMIT max_jobs;
END $$;

-- Returns the jobs at these positions of a queue. A job that has moved since is found by its name,
-- which visits each of its dead rows.
CREATE FUNCTION trilby.jobs_at(id bytea, dues bigint[], revisions bigint[], names bytea[])
RETURNS SETOF trilby.jobs LANGUAGE sql STABLE AS $$
  SELECT job.* FROM unnest(dues, revisions, names) AS wanted (due, revision, name), LATERAL (
    SELECT * FROM trilby.jobs j WHERE j.queue = id AND j.due = wanted.due AND j.revision = wanted.revision
    UNION ALL
    SELECT * FROM trilby.jobs j WHERE j.name = wanted.name AND j.revision + 0 = wanted.revision
    LIMIT 1
  ) job;
$$;

-- Returns the jobs with names in [first_name, end_name), up to the job that reaches a limit.
CREATE FUNCTION trilby.list(first_name bytea, end_name bytea, max_jobs bigint, max_bytes bigint)
RETURNS SETOF trilby.jobs LANGUAGE plpgsql STABLE AS $$
DECLARE
  job trilby.jobs;
BEGIN
  FOR job IN SELECT * FROM trilby.jobs WHERE name >= first_name AND name < end_name ORDER BY name LOOP
    RETURN NEXT job;
    max_jobs := max_jobs - 1;
    max_bytes := max_bytes - job.size;
    EXIT WHEN max_jobs <= 0 OR max_bytes <= 0;
  END LOOP;
END $$;

-- Returns the jobs of a queue from a position, up to the job that reaches a limit. If the queue has
-- more jobs, the last row is the next of them, without its record.
CREATE FUNCTION trilby.page(
  id bytea, first_due bigint, first_revision bigint, last_due bigint, max_jobs bigint, max_bytes bigint
) RETURNS SETOF trilby.jobs LANGUAGE plpgsql STABLE AS $$
DECLARE
  job trilby.jobs;
BEGIN
  FOR job IN
    SELECT * FROM trilby.jobs
    WHERE queue = id AND (due, revision) >= (first_due, first_revision) ORDER BY due, revision
  LOOP
    IF max_jobs <= 0 OR max_bytes <= 0 OR job.due > last_due THEN
      job.record := NULL;
    END IF;
    RETURN NEXT job;
    EXIT WHEN job.record IS NULL;
    max_jobs := max_jobs - 1;
    max_bytes := max_bytes - job.size;
  END LOOP;
END $$;

-- Returns the first job of each queue that starts with one of the prefixes. The queues of an
-- unfinished restore are left out. One index lookup per queue skips all other jobs.
CREATE FUNCTION trilby.queues(prefixes bytea[])
RETURNS TABLE (queue bytea, due bigint, revision bigint) LANGUAGE plpgsql STABLE AS $$
DECLARE
  restore bigint := (SELECT id FROM trilby.restore);
  prefix bytea;
  previous bytea;
BEGIN
  FOREACH prefix IN ARRAY prefixes LOOP
    previous := prefix;
    LOOP
      SELECT j.queue, j.due, j.revision INTO queue, due, revision FROM trilby.jobs j
      WHERE j.queue > previous AND j.queue < prefix || decode('ff', 'hex')
      ORDER BY j.queue, j.due, j.revision LIMIT 1;
      EXIT WHEN NOT FOUND;
      previous := queue;
      IF NOT trilby.is_of_restore(queue, restore) THEN
        RETURN NEXT;
      END IF;
    END LOOP;
  END LOOP;
END $$;

-- Counts the due jobs of the queues that start with one of the prefixes and contain `infix`.
CREATE FUNCTION trilby.backlog(prefixes bytea[], infix bytea, now bigint, max_per_queue bigint)
RETURNS bigint LANGUAGE sql STABLE AS $$
  SELECT count(*) FROM trilby.queues(prefixes) q, LATERAL (
    SELECT FROM trilby.jobs j
    WHERE j.queue = q.queue AND j.due BETWEEN q.due AND now LIMIT max_per_queue
  ) due_jobs
  WHERE position(infix IN q.queue) > 0;
$$;

-- Counts all jobs, in groups that have the same queue and the same state.
CREATE FUNCTION trilby.census(now bigint, overdue bigint, max_groups bigint)
RETURNS TABLE (queue bytea, due bigint, attempts bigint, jobs bigint, bytes bigint)
LANGUAGE sql STABLE AS $$
  SELECT j.queue, min(j.due), min(j.attempts), count(*), sum(j.size) FROM trilby.jobs j
  GROUP BY j.queue, j.due <= now, j.due < overdue, j.attempts > 0
  LIMIT max_groups;
$$;

-- Returns the jobs that are due first among those whose names start with one of the prefixes and
-- then contain `needle`. Only the first `max_matches` names of each prefix are considered.
CREATE FUNCTION trilby.search(prefixes bytea[], needle bytea, max_jobs bigint, max_matches bigint)
RETURNS TABLE (name bytea, queue bytea, due bigint, attempts bigint, matches bigint)
LANGUAGE sql STABLE AS $$
  WITH named AS MATERIALIZED (
    SELECT found.name FROM unnest(prefixes) prefix, LATERAL (
      SELECT j.name FROM trilby.jobs j
      WHERE j.name >= prefix AND j.name < prefix || decode('ff', 'hex')
        AND position(needle IN substr(j.name, length(prefix) + 1)) > 0
      LIMIT max_matches
    ) found
  )
  SELECT job.*, count(*) OVER () FROM named, LATERAL (
    SELECT j.name, j.queue, j.due, j.attempts FROM trilby.jobs j WHERE j.name = named.name LIMIT 1
  ) job
  ORDER BY job.due, job.name LIMIT max_jobs;
$$;

-- The table can grow from no rows to millions between two runs of ANALYZE, so the plans must not
-- depend on its statistics.
DO $$
DECLARE
  routine regproc;
BEGIN
  FOREACH routine IN ARRAY '{trilby.write, trilby.names, trilby.jobs_at, trilby.list, trilby.page,
    trilby.queues, trilby.backlog, trilby.census, trilby.search}'::regproc[]
  LOOP
    EXECUTE format(
      'ALTER FUNCTION %s SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off
       SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0',
      routine);
  END LOOP;
END $$;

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
  singleton boolean PRIMARY KEY DEFAULT true CHECK (singleton),
  epoch     bigint NOT NULL DEFAULT 0,
  renewals  bigint NOT NULL DEFAULT 0,
  token     bigint NOT NULL DEFAULT 0,
  address   text -- NULL if the lease is released
);
INSERT INTO trilby.lease DEFAULT VALUES;

CREATE TABLE trilby.restore (
  singleton boolean PRIMARY KEY DEFAULT true CHECK (singleton),
  changes   bigint NOT NULL DEFAULT 0, -- tells the leader to look for restored jobs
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

-- Takes the lease unless it has changed. Returns the new epoch, or NULL.
CREATE FUNCTION trilby.acquire(seen_epoch bigint, seen_renewals bigint, own_token bigint, own_address text)
RETURNS bigint LANGUAGE sql AS $$
  SELECT trilby.commit_durably();
  UPDATE trilby.lease SET epoch = epoch + 1, token = own_token, address = own_address
  WHERE epoch = seen_epoch AND renewals = seen_renewals
  RETURNING epoch;
$$;

-- Renews the lease. Returns trilby.restore.changes, or NULL if another replica holds the lease.
CREATE FUNCTION trilby.renew(own_epoch bigint, own_token bigint) RETURNS bigint LANGUAGE sql AS $$
  SELECT trilby.commit_durably();
  UPDATE trilby.lease SET renewals = renewals + 1
  WHERE epoch = own_epoch AND token = own_token
  RETURNING (SELECT changes FROM trilby.restore);
$$;

-- Sets the unfinished restore if its state is `expected`. Returns the resulting state.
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

-- Deletes up to 500 jobs or 16 MiB with names in [first_name, end_name), except those written after
-- `mark`. Returns their names, and the name at which to continue.
CREATE FUNCTION trilby.delete_range(
  first_name bytea, end_name bytea, mark bigint, OUT deleted bytea[], OUT next_name bytea
) LANGUAGE plpgsql AS $$
DECLARE
  job record;
  jobs integer := 0;
  bytes bigint := 0;
BEGIN
  FOR job IN
    SELECT name, size FROM trilby.jobs WHERE name >= first_name AND name < end_name ORDER BY name
  LOOP
    IF jobs >= 500 OR bytes >= 16 << 20 THEN
      next_name := job.name;
      RETURN;
    END IF;
    jobs := jobs + 1;
    bytes := bytes + job.size;
    DELETE FROM trilby.jobs WHERE name = job.name AND revision + 0 <= mark;
    IF FOUND THEN
      deleted := array_append(deleted, job.name);
    END IF;
  END LOOP;
END $$;

-- Executes operations in order, and returns one row for each. The arrays have one element for each
-- operation. `operation.rs` describes the kinds of operation.
CREATE FUNCTION trilby.write(
  own_epoch bigint, own_token bigint, kinds text[], names bytea[], queues bytea[], dues bigint[],
  failures bigint[], revisions bigint[], counter_revisions bigint[], records bytea[],
  counters bytea[], arguments bytea[]
) RETURNS TABLE (outcome text, new_revision bigint, data bytea, deleted bytea[]) LANGUAGE plpgsql AS $$
DECLARE
  op record;
  is_leader boolean;
BEGIN
  PERFORM trilby.commit_durably();
  -- The lock makes a takeover wait for this transaction.
  PERFORM FROM trilby.lease WHERE epoch = own_epoch AND token = own_token FOR SHARE;
  is_leader := FOUND;

  FOR op IN
    SELECT * FROM unnest(
      kinds, names, queues, dues, failures, revisions, counter_revisions, records, counters, arguments
    ) AS o (kind, name, queue, due, attempts, revision, counter_revision, record, counter, argument)
  LOOP
    outcome := 'applied';
    new_revision := 0;
    data := NULL;
    deleted := NULL;
    CASE
    WHEN op.kind = 'finish' THEN
      DELETE FROM trilby.jobs WHERE name = op.name AND revision + 0 = op.revision;
      IF NOT FOUND THEN
        outcome := 'job-modified';
      END IF;

    WHEN op.kind = 'count' THEN
      -- A job only moves forward in its queue, so the leader can find it from any earlier position.
      UPDATE trilby.jobs
      SET counter = op.counter, counter_revision = counter_revision + 1,
        due = greatest(due, op.due), attempts = op.attempts
      WHERE name = op.name AND revision + 0 = op.revision AND counter_revision = op.counter_revision
      RETURNING counter_revision INTO new_revision;
      IF NOT FOUND THEN
        SELECT counter_revision, counter INTO new_revision, data
        FROM trilby.jobs WHERE name = op.name AND revision + 0 = op.revision;
        outcome := CASE WHEN FOUND THEN 'counter-modified' ELSE 'job-modified' END;
      END IF;

    WHEN op.kind = 'import' THEN
      PERFORM FROM trilby.restore WHERE state = op.argument FOR SHARE;
      IF NOT FOUND THEN
        outcome := 'restore-ended';
      ELSE
        INSERT INTO trilby.jobs VALUES (
          op.due, nextval('trilby.revisions'), op.counter_revision, op.attempts,
          length(op.name) + length(op.record), op.name, op.queue, op.counter, op.record
        ) ON CONFLICT (name) DO NOTHING;
        IF NOT FOUND AND NOT EXISTS (
          SELECT FROM trilby.jobs WHERE name = op.name AND trilby.is_of_restore(queue, op.revision)
        ) THEN
          outcome := 'exists';
        END IF;
      END IF;

    -- The remaining kinds change jobs that the leader may have in memory.
    WHEN NOT is_leader THEN
      outcome := 'not-leader';

    WHEN op.kind IN ('create', 'replace') THEN
      INSERT INTO trilby.jobs VALUES (
        op.due, nextval('trilby.revisions'), 0, 0,
        length(op.name) + length(op.record), op.name, op.queue, NULL, op.record
      ) ON CONFLICT (name) DO UPDATE
      SET due = excluded.due, revision = excluded.revision, counter_revision = 0, attempts = 0,
        size = excluded.size, queue = excluded.queue, counter = NULL, record = excluded.record
      WHERE op.kind = 'replace'
      RETURNING revision INTO new_revision;
      IF NOT FOUND THEN
        outcome := 'exists';
      END IF;

    WHEN op.kind = 'delete' THEN
      DELETE FROM trilby.jobs WHERE name = op.name;
      deleted := ARRAY[op.name];

    WHEN op.kind = 'delete-range' THEN
      new_revision := coalesce(op.revision, nextval('trilby.revisions'));
      SELECT * INTO deleted, data FROM trilby.delete_range(op.name, op.argument, new_revision);
    END CASE;
    RETURN NEXT;
  END LOOP;
END $$;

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
-- then contain `needle`. If more than `max_matches` jobs match, `matches` is a lower bound.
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
  ), candidates AS (
    SELECT job.* FROM named, LATERAL (
      SELECT j.name, j.queue, j.due, j.attempts FROM trilby.jobs j WHERE j.name = named.name LIMIT 1
    ) job
    UNION
    -- If the names were cut off, they may not include the jobs that are due first.
    SELECT job.* FROM unnest(prefixes) prefix, trilby.queues(ARRAY[prefix]) q, LATERAL (
      SELECT j.name, j.queue, j.due, j.attempts FROM trilby.jobs j
      WHERE j.queue = q.queue AND j.due >= q.due ORDER BY j.due LIMIT max_jobs
    ) job
    WHERE (SELECT count(*) FROM named) >= max_matches
      AND position(needle IN substr(job.name, length(prefix) + 1)) > 0
  )
  SELECT c.*, count(*) OVER () FROM candidates c ORDER BY c.due, c.name LIMIT max_jobs;
$$;

-- The table can grow from no rows to millions between two runs of ANALYZE, so the plans must not
-- depend on its statistics. The lock timeout keeps the statements of a reconnecting scheduler from
-- piling up behind a commit that waits for a lost standby.
DO $$
DECLARE
  routine regproc;
BEGIN
  FOREACH routine IN ARRAY '{trilby.acquire, trilby.renew, trilby.swap_restore, trilby.write,
    trilby.list, trilby.page, trilby.queues, trilby.backlog, trilby.census, trilby.search}'::regproc[]
  LOOP
    EXECUTE format(
      'ALTER FUNCTION %s SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off
       SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0
       SET lock_timeout = 5000', routine);
  END LOOP;
END $$;

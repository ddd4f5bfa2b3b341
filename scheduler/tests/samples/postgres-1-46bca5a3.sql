--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: trilby; Type: SCHEMA; Schema: -; Owner: -
--

CREATE SCHEMA trilby;


--
-- Name: operation; Type: TYPE; Schema: trilby; Owner: -
--

CREATE TYPE trilby.operation AS (
	kind text,
	name bytea,
	revision bigint,
	counter_revision bigint,
	restore_state bytea,
	queue bytea,
	due bigint,
	attempts bigint,
	record bytea,
	counter bytea
);


--
-- Name: reply; Type: TYPE; Schema: trilby; Owner: -
--

CREATE TYPE trilby.reply AS (
	outcome text,
	revision bigint,
	counter_revision bigint,
	counter bytea,
	error_code text,
	error_message text
);


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: lease; Type: TABLE; Schema: trilby; Owner: -
--

CREATE TABLE trilby.lease (
    singleton boolean DEFAULT true NOT NULL,
    installation bigint DEFAULT (random() * ((2)::double precision ^ (52)::double precision)) NOT NULL,
    epoch bigint DEFAULT 0 NOT NULL,
    renewals bigint DEFAULT 0 NOT NULL,
    last_write bigint DEFAULT 0 NOT NULL,
    last_dispute bigint,
    max_revision bigint DEFAULT 0 NOT NULL,
    token bigint DEFAULT 0 NOT NULL,
    address text,
    CONSTRAINT lease_singleton_check CHECK (singleton)
);


--
-- Name: acquire(bigint, bigint, text, bigint); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.acquire(seen_renewals bigint, own_token bigint, own_address text, watermark bigint) RETURNS SETOF trilby.lease
    LANGUAGE sql
    AS $$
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


--
-- Name: apply(trilby.operation, boolean); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.apply(op trilby.operation, is_leader boolean) RETURNS trilby.reply
    LANGUAGE sql
    AS $$
  SELECT CASE
    WHEN op.kind = 'finish' THEN trilby.delete_job(op)
    WHEN op.kind = 'count' THEN trilby.count_job(op)
    WHEN op.kind = 'import' THEN trilby.import_job(op)
    WHEN NOT is_leader THEN ROW('not-leader', NULL, NULL, NULL, NULL, NULL)::trilby.reply
    WHEN op.kind = 'delete' THEN trilby.delete_job(op)
    WHEN op.kind IN ('create', 'replace') THEN trilby.put_job(op)
  END;
$$;


--
-- Name: backlog(bytea[], bytea, bigint, bigint); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.backlog(prefixes bytea[], infix bytea, now bigint, max_per_queue bigint) RETURNS bigint
    LANGUAGE sql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    AS $$
  SELECT count(*) FROM trilby.queues(prefixes) q, LATERAL (
    SELECT FROM trilby.jobs j
    WHERE j.queue = q.queue AND j.due BETWEEN q.due AND now LIMIT max_per_queue
  ) due_jobs
  WHERE position(infix IN q.queue) > 0;
$$;


--
-- Name: census(bigint, bigint, bigint); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.census(now bigint, overdue bigint, max_groups bigint) RETURNS TABLE(queue bytea, due bigint, attempts bigint, jobs bigint, bytes bigint)
    LANGUAGE sql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    AS $$
  SELECT j.queue, min(j.due), min(j.attempts), count(*), sum(j.size) FROM trilby.jobs j
  GROUP BY j.queue, j.due <= now, j.due < overdue, j.attempts > 0
  LIMIT max_groups;
$$;


--
-- Name: commit_durably(); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.commit_durably() RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
  IF current_setting('synchronous_commit') IN ('off', 'local') THEN
    PERFORM set_config('synchronous_commit', 'on', true);
  END IF;
END $$;


--
-- Name: count_job(trilby.operation); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.count_job(op trilby.operation, OUT reply trilby.reply) RETURNS trilby.reply
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: delete_job(trilby.operation); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.delete_job(op trilby.operation, OUT reply trilby.reply) RETURNS trilby.reply
    LANGUAGE plpgsql
    AS $$
BEGIN
  DELETE FROM trilby.jobs WHERE name = op.name AND revision + 0 = coalesce(op.revision, revision);
  reply.outcome := CASE WHEN FOUND OR op.revision IS NULL THEN 'deleted' ELSE 'job-modified' END;
END $$;


--
-- Name: import_job(trilby.operation); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.import_job(op trilby.operation, OUT reply trilby.reply) RETURNS trilby.reply
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: is_held(bytea); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.is_held(queue bytea) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
  SELECT trilby.is_of_restore(queue, (SELECT id FROM trilby.restore));
$$;


--
-- Name: is_of_restore(bytea, bigint); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.is_of_restore(queue bytea, id bigint) RETURNS boolean
    LANGUAGE sql STABLE
    AS $$
  SELECT coalesce(queue LIKE convert_to('%/' || to_hex(id), 'UTF8'), false);
$$;


--
-- Name: jobs; Type: TABLE; Schema: trilby; Owner: -
--

CREATE TABLE trilby.jobs (
    due bigint NOT NULL,
    revision bigint NOT NULL,
    counter_revision bigint NOT NULL,
    attempts bigint NOT NULL,
    size integer NOT NULL,
    name bytea NOT NULL,
    queue bytea NOT NULL,
    counter bytea,
    record bytea NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='50000', autovacuum_vacuum_insert_scale_factor='0', autovacuum_vacuum_insert_threshold='200000', vacuum_truncate=off);


--
-- Name: jobs_at(bytea, bigint[], bigint[], bytea[]); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.jobs_at(id bytea, dues bigint[], revisions bigint[], names bytea[]) RETURNS SETOF trilby.jobs
    LANGUAGE sql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    AS $$
  SELECT job.* FROM unnest(dues, revisions, names) AS wanted (due, revision, name), LATERAL (
    SELECT * FROM trilby.jobs j WHERE j.queue = id AND j.due = wanted.due AND j.revision = wanted.revision
    UNION ALL
    SELECT * FROM trilby.jobs j WHERE j.name = wanted.name AND j.revision + 0 = wanted.revision
    LIMIT 1
  ) job;
$$;


--
-- Name: list(bytea, bytea, bigint, bigint); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.list(first_name bytea, end_name bytea, max_jobs bigint, max_bytes bigint) RETURNS SETOF trilby.jobs
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    AS $$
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


--
-- Name: names(bytea, bytea, bigint); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.names(first_name bytea, end_name bytea, max_jobs bigint) RETURNS TABLE(name bytea, revision bigint)
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    AS $$
BEGIN
  RETURN QUERY SELECT j.name, j.revision FROM trilby.jobs j
  WHERE j.name >= first_name AND j.name < end_name ORDER BY j.name LIMIT max_jobs;
END $$;


--
-- Name: page(bytea, bigint, bigint, bigint, bigint, bigint); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.page(id bytea, first_due bigint, first_revision bigint, last_due bigint, max_jobs bigint, max_bytes bigint) RETURNS SETOF trilby.jobs
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    AS $$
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


--
-- Name: put_job(trilby.operation); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.put_job(op trilby.operation, OUT reply trilby.reply) RETURNS trilby.reply
    LANGUAGE plpgsql
    AS $$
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


--
-- Name: queues(bytea[]); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.queues(prefixes bytea[]) RETURNS TABLE(queue bytea, due bigint, revision bigint)
    LANGUAGE plpgsql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    AS $$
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


--
-- Name: renew(bigint, bigint, text, boolean); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.renew(seen_renewals bigint, own_token bigint, own_address text, has_written boolean) RETURNS SETOF trilby.lease
    LANGUAGE sql
    AS $$
  SELECT trilby.commit_durably();
  UPDATE trilby.lease
  SET renewals = renewals + 1, last_write = CASE WHEN has_written THEN renewals + 1 ELSE last_write END,
    max_revision = trilby.reserve_revisions(), address = own_address
  WHERE renewals = seen_renewals AND token = own_token
  RETURNING *;
$$;


--
-- Name: reserve_revisions(); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.reserve_revisions() RETURNS bigint
    LANGUAGE sql
    AS $$
  SELECT last_value + (1::bigint << 32) FROM trilby.revisions;
$$;


--
-- Name: search(bytea[], bytea, bigint, bigint); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.search(prefixes bytea[], needle bytea, max_jobs bigint, max_matches bigint) RETURNS TABLE(name bytea, queue bytea, due bigint, attempts bigint, matches bigint)
    LANGUAGE sql STABLE
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    AS $$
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


--
-- Name: skip_row(); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.skip_row() RETURNS trigger
    LANGUAGE plpgsql
    AS $$BEGIN RETURN NULL; END$$;


--
-- Name: swap_restore(bytea, bigint, bytea); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.swap_restore(expected bytea, next_id bigint, next_state bytea) RETURNS bytea
    LANGUAGE sql
    AS $$
  SELECT trilby.commit_durably();
  UPDATE trilby.restore SET changes = changes + 1, id = next_id, state = next_state
  WHERE state IS NOT DISTINCT FROM expected;
  SELECT state FROM trilby.restore;
$$;


--
-- Name: try_apply(trilby.operation, boolean); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.try_apply(op trilby.operation, is_leader boolean) RETURNS trilby.reply
    LANGUAGE plpgsql
    SET lock_timeout TO '1'
    AS $$
BEGIN
  RETURN trilby.apply(op, is_leader);
EXCEPTION WHEN OTHERS OR query_canceled THEN
  RETURN ROW('failed', NULL, NULL, NULL, SQLSTATE, SQLERRM)::trilby.reply;
END $$;


--
-- Name: write(bigint, bigint, boolean, text[], bytea[], bigint[], bigint[], bytea[], bytea[], bigint[], bigint[], bytea[], bytea[]); Type: FUNCTION; Schema: trilby; Owner: -
--

CREATE FUNCTION trilby.write(seen_renewals bigint, own_token bigint, isolates_errors boolean, kinds text[], names bytea[], revisions bigint[], counter_revisions bigint[], restore_states bytea[], queues bytea[], dues bigint[], attempts bigint[], records bytea[], counters bytea[]) RETURNS SETOF trilby.reply
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_sort TO 'off'
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET max_parallel_workers_per_gather TO '0'
    AS $$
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


--
-- Name: restore; Type: TABLE; Schema: trilby; Owner: -
--

CREATE TABLE trilby.restore (
    singleton boolean DEFAULT true NOT NULL,
    changes bigint DEFAULT 0 NOT NULL,
    id bigint,
    state bytea,
    CONSTRAINT restore_singleton_check CHECK (singleton)
);


--
-- Name: revisions; Type: SEQUENCE; Schema: trilby; Owner: -
--

CREATE SEQUENCE trilby.revisions
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;


--
-- Name: schema_version; Type: TABLE; Schema: trilby; Owner: -
--

CREATE TABLE trilby.schema_version (
    version integer NOT NULL,
    min_version integer NOT NULL
);


--
-- Data for Name: jobs; Type: TABLE DATA; Schema: trilby; Owner: -
--

COPY trilby.jobs (due, revision, counter_revision, attempts, size, name, queue, counter, record) FROM stdin;
4733510400000000	2	0	0	262	\\x6170707c7c64656661756c747c7c6170707c7c7265706561746564	\\x6170707c7c64656661756c747c7c6170707c7c2f65373466613731392f3135382f30	\N	\\x08d7a193cadea1e3f3cd011a060880c68ed11122060880d098e0112acd010a0c302033302036202a202a202a1214323132302d30312d30315430303a30303a30305a1a14323132312d30312d30315430303a30303a30305a20052a4d0a37747970652e676f6f676c65617069732e636f6d2f646170722e70726f746f2e7363686564756c65722e76312e4a6f624d6574616461746112120a03617070120764656661756c741a020a0032360a2e747970652e676f6f676c65617069732e636f6d2f676f6f676c652e70726f746f6275662e427974657356616c756512040a0200ff3a0812060a0208051003
4733510400000000	3	0	0	205	\\x6170707c7c64656661756c747c7c6170707c7c6f6e6365	\\x6170707c7c64656661756c747c7c6170707c7c2f65373466613731392f3135382f30	\N	\\x08ffdfc1a7f9fad6815d1a060880c68ed1112aa1011214323132302d30312d30315430303a30303a30305a2a4d0a37747970652e676f6f676c65617069732e636f6d2f646170722e70726f746f2e7363686564756c65722e76312e4a6f624d6574616461746112120a03617070120764656661756c741a020a0032360a2e747970652e676f6f676c65617069732e636f6d2f676f6f676c652e70726f746f6275662e427974657356616c756512040a0200ff3a020a00
4733510400000000	4	0	0	265	\\x6163746f7272656d696e6465727c7c64656661756c747c7c636172747c7c6772c3b6c39f652d377c7c72656d696e646572	\\x6163746f7272656d696e6465727c7c64656661756c747c7c636172747c7c2f65373466613731392f3338632f30	\N	\\x08d0bbc6a6e1ded78ae7011a060880c68ed1112ac2011214323132302d30312d30315430303a30303a30305a2a680a37747970652e676f6f676c65617069732e636f6d2f646170722e70726f746f2e7363686564756c65722e76312e4a6f624d65746164617461122d0a03617070120764656661756c741a1312110a096772c3b6c39f652d371204636172742208636865636b6f757432360a2e747970652e676f6f676c65617069732e636f6d2f676f6f676c652e70726f746f6275662e427974657356616c756512040a0200ff3a0812060a0208051003
4731436800000000	1	1	0	228	\\x6170707c7c64656661756c747c7c6170707c7c6669726564	\\x6170707c7c64656661756c747c7c6170707c7c2f65373466613731392f3135382f30	\\x08bcdfc99880a1908e2a10011a060880c2aff005	\\x08bcdfc99880a1908e2a1a060880c2aff0052ab7010a0e40657665727920383736303030681214323032302d30312d30315430303a30303a30305a2a4d0a37747970652e676f6f676c65617069732e636f6d2f646170722e70726f746f2e7363686564756c65722e76312e4a6f624d6574616461746112120a03617070120764656661756c741a020a0032360a2e747970652e676f6f676c65617069732e636f6d2f676f6f676c652e70726f746f6275662e427974657356616c756512040a0200ff3a0812060a0208051003
\.


--
-- Data for Name: lease; Type: TABLE DATA; Schema: trilby; Owner: -
--

COPY trilby.lease (singleton, installation, epoch, renewals, last_write, last_dispute, max_revision, token, address) FROM stdin;
t	3883689328787642	1	4	3	\N	4294967300	493687571135628902	\N
\.


--
-- Data for Name: restore; Type: TABLE DATA; Schema: trilby; Owner: -
--

COPY trilby.restore (singleton, changes, id, state) FROM stdin;
t	0	\N	\N
\.


--
-- Data for Name: schema_version; Type: TABLE DATA; Schema: trilby; Owner: -
--

COPY trilby.schema_version (version, min_version) FROM stdin;
1	1
\.


--
-- Name: revisions; Type: SEQUENCE SET; Schema: trilby; Owner: -
--

SELECT pg_catalog.setval('trilby.revisions', 4, true);


--
-- Name: jobs jobs_pkey; Type: CONSTRAINT; Schema: trilby; Owner: -
--

ALTER TABLE ONLY trilby.jobs
    ADD CONSTRAINT jobs_pkey PRIMARY KEY (name);


--
-- Name: lease lease_pkey; Type: CONSTRAINT; Schema: trilby; Owner: -
--

ALTER TABLE ONLY trilby.lease
    ADD CONSTRAINT lease_pkey PRIMARY KEY (singleton);


--
-- Name: restore restore_pkey; Type: CONSTRAINT; Schema: trilby; Owner: -
--

ALTER TABLE ONLY trilby.restore
    ADD CONSTRAINT restore_pkey PRIMARY KEY (singleton);


--
-- Name: jobs_by_due; Type: INDEX; Schema: trilby; Owner: -
--

CREATE INDEX jobs_by_due ON trilby.jobs USING btree (queue, due, revision) INCLUDE (attempts, size);


--
-- Name: lease keep_newer_term; Type: TRIGGER; Schema: trilby; Owner: -
--

CREATE TRIGGER keep_newer_term BEFORE UPDATE ON trilby.lease FOR EACH ROW WHEN ((new.epoch < old.epoch)) EXECUTE FUNCTION trilby.skip_row();

ALTER TABLE trilby.lease ENABLE REPLICA TRIGGER keep_newer_term;


--
-- PostgreSQL database dump complete
--



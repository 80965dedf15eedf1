-- Prepaid credits, and monthly quotas for an organisation and its user. A call reserves on all three, and then settles.
CREATE TABLE credits (customer int PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0));
CREATE TABLE quotas (
  customer int, of_user boolean, used bigint NOT NULL, cap bigint NOT NULL, CHECK (used <= cap),
  PRIMARY KEY (customer, of_user));
CREATE TABLE calls (id text PRIMARY KEY, customer int NOT NULL, estimate bigint NOT NULL, cost bigint, until timestamptz NOT NULL);
-- For the job that releases the calls of dead callers. The benchmark does not run that job.
CREATE INDEX ON calls (until) WHERE cost IS NULL;

CREATE FUNCTION reserve(call text, who int, amount bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO calls VALUES (call, who, amount, NULL, now() + interval '300 s');
  UPDATE credits SET balance = balance - amount WHERE customer = who;
  UPDATE quotas SET used = used + amount WHERE customer = who;
END $$;

CREATE FUNCTION settle(call text, amount bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  open calls;
BEGIN
  UPDATE calls SET cost = amount WHERE id = call AND cost IS NULL RETURNING * INTO STRICT open;
  UPDATE credits SET balance = balance + open.estimate - amount WHERE customer = open.customer;
  UPDATE quotas SET used = used - open.estimate + amount WHERE customer = open.customer;
END $$;

INSERT INTO credits SELECT i, 1e15 FROM generate_series(1, :keys) AS i;
INSERT INTO quotas SELECT i, of_user, 0, 1e15 FROM generate_series(1, :keys) AS i, unnest(ARRAY[false, true]) AS of_user;
ANALYZE;

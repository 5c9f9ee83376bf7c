-- The service's own data.
CREATE TABLE users (email text PRIMARY KEY);

-- The messages that are not published yet.
CREATE TABLE outbox (
  -- Also the message's dedupId. Unlike a serial number, it is unique across databases and restores.
  id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
  topic text NOT NULL,
  body json NOT NULL,
  -- They tie the message to the request that has caused it. The headers have the trace context.
  headers json,
  correlation_id text,
  due_at timestamptz NOT NULL DEFAULT clock_timestamp(),
  -- Why the last publish has failed.
  error text
);
CREATE INDEX ON outbox (due_at);

/**
 * Publishes the rows of the table `outbox`, and deletes them. Run two or more relays, and restart each when it exits.
 *
 * A relay locks its rows, and the others skip them. It may be killed after it has published them and before it has
 * committed. Another relay then publishes them again, and the cluster drops the duplicates by their `dedupId`.
 */
import { setTimeout } from 'node:timers/promises'
import { connect } from 'meshmq'
import pg from 'pg'

const ROWS_MAX = 100
const POLL_MS = 200
/** Longer than a published row can stay in the table: while all relays, the database or the cluster are down. */
const DEDUP_MS = 3_600_000

interface Row {
  readonly id: string
  readonly topic: string
  readonly body: unknown
  readonly headers: Record<string, string> | null
  readonly correlation_id: string | null
}

// The addresses come from MESHMQ_SERVERS, and from PGHOST, PGUSER and the like.
const client = await connect({ publishTimeoutMs: 10_000 })
// With this timeout, PostgreSQL unlocks the rows of a relay that hangs, or whose machine is lost.
const database = new pg.Client({ idle_in_transaction_session_timeout: 30_000 })
await database.connect()

for (;;) if ((await relayRows()) < ROWS_MAX) await setTimeout(POLL_MS)

/** Returns how many rows were due. */
async function relayRows(): Promise<number> {
  await database.query('BEGIN')
  const { rows } = await database.query<Row>(
    'SELECT * FROM outbox WHERE due_at <= now() ORDER BY due_at LIMIT $1 FOR UPDATE SKIP LOCKED',
    [ROWS_MAX],
  )
  const results = await Promise.allSettled(rows.map(publish))
  const published = rows.filter((_, i) => results[i]!.status === 'fulfilled').map(({ id }) => id)
  if (published.length > 0) await database.query('DELETE FROM outbox WHERE id = ANY($1)', [published])
  for (const [i, result] of results.entries()) if (result.status === 'rejected') await postpone(rows[i]!, result.reason)
  await database.query('COMMIT')
  return rows.length
}

function publish({ id, topic, body, headers, correlation_id }: Row): Promise<unknown> {
  const origin = { headers: headers ?? undefined, correlationId: correlation_id ?? undefined }
  return client.publish(topic, body, { ...origin, dedupId: id, dedupMs: DEDUP_MS })
}

/** A row that fails, for example because its topic has no queue, must not hold up the others. */
async function postpone({ id }: Row, error: Error): Promise<void> {
  console.error(`the row ${id} is not published yet: ${error.message}`)
  await database.query("UPDATE outbox SET due_at = clock_timestamp() + interval '10 s', error = $2 WHERE id = $1", [
    id,
    error.message,
  ])
}

/**
 * The service's side of the outbox. It writes its change and the message about it in one transaction of PostgreSQL, and
 * needs no connection to meshmq. relay.ts publishes the message after the commit.
 */
import type { ClientBase, Pool } from 'pg'

/** The request that has caused a message. The relay is another process, so it knows only what the row says. */
export interface Origin {
  /** The trace context: the request's `traceparent` and `tracestate`. */
  readonly headers?: Record<string, string>
  readonly correlationId?: string
}

export async function signUp(pool: Pool, email: string, origin: Origin = {}): Promise<void> {
  const database = await pool.connect()
  try {
    await database.query('BEGIN')
    await addToOutbox(database, 'user.created', { email }, origin)
    await database.query('INSERT INTO users (email) VALUES ($1)', [email])
    await database.query('COMMIT')
  } catch (error) {
    await database.query('ROLLBACK')
    throw error
  } finally {
    database.release()
  }
}

/** Call it inside the transaction that makes the change. */
export async function addToOutbox(
  database: ClientBase,
  topic: string,
  body: unknown,
  { headers, correlationId }: Origin = {},
): Promise<void> {
  const row = [topic, JSON.stringify(body), JSON.stringify(headers), correlationId]
  await database.query('INSERT INTO outbox (topic, body, headers, correlation_id) VALUES ($1, $2, $3, $4)', row)
}

/**
 * The service's side of the outbox. It writes its change and the message about it in one transaction of PostgreSQL, and
 * needs no connection to meshmq. relay.ts publishes the message after the commit.
 */
import type { ClientBase, Pool } from 'pg'

export async function signUp(pool: Pool, email: string): Promise<void> {
  const database = await pool.connect()
  try {
    await database.query('BEGIN')
    await addToOutbox(database, 'user.created', { email })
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
export async function addToOutbox(database: ClientBase, topic: string, body: unknown): Promise<void> {
  await database.query('INSERT INTO outbox (topic, body) VALUES ($1, $2)', [topic, JSON.stringify(body)])
}

/** Runs examples/outbox on a real PostgreSQL, with two relays as processes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { expect, it } from 'vitest'
import { addToOutbox, signUp } from '../../examples/outbox/sign-up.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { startPostgres } from './postgres.ts'

const EXAMPLE = path.join(import.meta.dirname, '../../examples/outbox')

function startRelay(env: Record<string, string>) {
  const args = [path.join(EXAMPLE, 'relay.ts')]
  const child = spawn(process.execPath, args, { env: { ...process.env, ...env }, stdio: 'inherit' })
  const exited = once(child, 'exit')
  return closeAfterTest({
    async close() {
      child.kill('SIGKILL')
      await exited
    },
  })
}

it('publishes each committed row once and no other, although a relay is killed', { timeout: 180_000 }, async () => {
  const { pool, env } = startPostgres()
  await pool.query(readFileSync(path.join(EXAMPLE, 'schema.sql'), 'utf8'))
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const mails = (await mesh.client('n1')).queue<{ email: string }>('welcome-mails')
  await mails.declare()
  await mails.bind('user.created')
  const queued = async () => (await mails.stats({ consistent: true })).ready
  const column = async (query: string) => (await pool.query({ text: query, rowMode: 'array' })).rows.flat()
  const begin = async () => {
    const database = await pool.connect()
    await database.query('BEGIN')
    return database
  }
  const emails = Array.from({ length: 300 }, (_, i) => `${i}@example.com`)
  for (const email of emails.slice(0, 250)) await signUp(pool, email)
  await expect(signUp(pool, emails[0]!)).rejects.toThrow('duplicate key')

  // This lock lets the relays select and publish their rows, and stops them before they delete any.
  const blocker = await begin()
  await blocker.query('LOCK TABLE outbox IN SHARE MODE')
  const relays = [1, 2].map(() => startRelay({ ...env, MESHMQ_SERVERS: mesh.urls.join() }))
  await eventually(async () => expect(await column('SELECT pid FROM pg_locks WHERE NOT granted')).toHaveLength(2))
  expect(await queued()).toBe(200)
  await relays[0]!.close()
  await blocker.query('COMMIT')

  // These two transactions stay open while later rows are published.
  const [late, abandoned] = [await begin(), await begin()]
  await addToOutbox(late, 'user.created', { email: 'late@example.com' })
  await addToOutbox(abandoned, 'user.created', { email: 'abandoned@example.com' })
  await addToOutbox(blocker, 'nobody.listens', {})
  await Promise.all(emails.slice(250).map((email) => signUp(pool, email)))
  const untilRelayed = () =>
    eventually(async () =>
      expect(await column("SELECT topic || ': ' || error FROM outbox")).toEqual([
        expect.stringMatching(/^nobody.listens: .*no queue/),
      ]),
    )
  await untilRelayed()
  await Promise.all([late.query('COMMIT'), abandoned.query('ROLLBACK')])
  await untilRelayed()

  const expected = [...emails, 'late@example.com']
  expect(await queued()).toBe(expected.length)
  const received: string[] = []
  while (received.length < expected.length)
    for (const { body } of await mails.receive({ max: 100 })) received.push(body.email)
  expect(received.sort()).toEqual(expected.sort())
})

it('passes on the trace context and the correlation id of the request that made the change', async () => {
  const { pool, env } = startPostgres()
  await pool.query(readFileSync(path.join(EXAMPLE, 'schema.sql'), 'utf8'))
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const mails = (await mesh.client('n1')).queue('welcome-mails')
  await mails.declare()
  await mails.bind('user.created')
  const headers = { traceparent: `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`, tracestate: 'shop=1' }
  await signUp(pool, 'jo@example.com', { headers, correlationId: 'request-17' })
  startRelay({ ...env, MESHMQ_SERVERS: mesh.urls.join() })
  await eventually(async () => expect((await mails.stats()).ready).toBe(1))
  const [message] = await mails.receive()
  expect([message!.headers, message!.correlationId]).toEqual([headers, 'request-17'])
})

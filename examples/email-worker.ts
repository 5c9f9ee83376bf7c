/**
 * An e-mail worker. Mails stay in a queue until the mail server has accepted them, and are retried with backoff. A mail
 * that fails too often becomes a dead letter, and is redriven when the mail server is repaired.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, PermanentError, RetryAfterError } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7231'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-email-worker-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7231', dataDir, cluster: { n1: server } })
await node.ready()

/** Stands for a real mail server. It answers with the status codes of SMTP, and is broken at first. */
const mailServer = { isBroken: true, calls: 0, sent: [] as string[] }
async function sendMail(to: string): Promise<number> {
  if (++mailServer.calls === 1) return 450
  if (!to.includes('@')) return 550
  if (mailServer.isBroken) return 451
  mailServer.sent.push(to)
  return 250
}

// The worker. Without `logger: false` the client would log the failures.
const client = await connect(server, { logger: false })
const mails = client.queue<{ to: string }>('mails')
await mails.declare({ maxAttempts: 3, retry: { initialMs: 50 } })
await mails.consume(async ({ body, attempt }) => {
  const status = await sendMail(body.to)
  console.log(`mail to ${body.to}, attempt ${attempt}: ${status}`)
  if (status === 450) throw new RetryAfterError(100) // busy: does not count towards maxAttempts
  if (status === 550) throw new PermanentError('there is no such address')
  if (status !== 250) throw new Error(`the mail server says ${status}`)
})

for (const to of ['jo@example.com', 'nobody', 'kim@example.com']) await mails.send({ to })

const dead = client.queue<{ to: string }>('meshmq.dead-letters')
while ((await dead.stats()).ready < 3) await sleep(50)
for (const { body, deadLetters } of await dead.peek({ max: 10 })) {
  console.log(`dead letter to ${body.to}: ${deadLetters[0]?.error}`)
}

mailServer.isBroken = false
const moved = await dead.redrive({ reason: 'failed' })
console.log(`the mail server is repaired, and ${moved} mails are redriven`)
while (mailServer.sent.length < moved) await sleep(50)

assert.deepEqual(mailServer.sent.sort(), ['jo@example.com', 'kim@example.com'], 'each mail is sent once')
assert.deepEqual(await dead.deadLetterCounts(), [{ queue: 'mails', reason: 'rejected', messages: 1 }])
await client.drain()
await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')

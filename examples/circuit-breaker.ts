/**
 * A circuit breaker: when a provider fails three times in a row, the worker pauses the queue. That holds back the
 * workers of all instances, and the waiting jobs use up no attempts. The pause ends by itself.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, RetryAfterError } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7413'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-circuit-breaker-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7413', dataDir, cluster: { n1: server } })
await node.ready()
const client = await connect(server, { logger: false })

const JOBS = 50
const PAUSE_MS = 500
const payments = client.queue<number>('payments')
await payments.declare({ maxAttempts: 1 })
await payments.sendBatch(Array.from({ length: JOBS }, (_, body) => ({ body })))

/** Stands for a provider that is down for its first five calls. */
let calls = 0
async function charge(): Promise<void> {
  if (++calls <= 5) throw new Error('503 Service Unavailable')
}

let [failuresInARow, pauses, charged] = [0, 0, 0]
await new Promise<void>((resolve) => {
  void payments.consume(
    async () => {
      try {
        await charge()
      } catch (cause) {
        // After a pause the count is still high, so one more failure opens the circuit again.
        if (++failuresInARow >= 3) {
          pauses++
          await payments.pause({ forMs: PAUSE_MS })
        }
        throw new RetryAfterError(0, 'the provider is down', { cause })
      }
      failuresInARow = 0
      if (++charged === JOBS) resolve()
    },
    { concurrency: 1 },
  )
})
console.log(charged, 'payments charged with', calls, 'calls and', pauses, 'pauses')
assert.equal(pauses, 3)
assert.equal(calls, JOBS + 5)

await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')

import path from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { closeClients } from '../../../jepsen-lite/run/closing.ts'
import { type OpenProcess, WorkerPool } from '../../../jepsen-lite/workers/pool.ts'

const module = path.join(import.meta.dirname, '../workers/fake-workloads.ts')
/** Time limit for calls that end: one message to the worker and one back. */
const WITHIN_MS = 1_000
/** Time limit for calls that never end. */
const BRIEF_MS = 100
let pool: WorkerPool
let open: OpenProcess

beforeEach(async () => {
  pool = await WorkerPool.start({
    workers: 1,
    begin: { type: 'begin', module, workload: 'fake', connectOptions: { servers: [] }, concurrency: 1 },
    emitted: () => {},
  })
  open = await pool.open(0, 0)
})

afterEach(() => pool.stop())

const tell = (what: string) => open.invoke({ f: 'tell', value: { what } })
const slots = { close: () => open.close() }

it('reports nothing if all calls have ended before the clients are closed', async () => {
  for (const what of ['subscribe', 'answered']) await tell(what)
  expect(await closeClients(slots, pool, WITHIN_MS)).toEqual([])
})

it("reports a consumer's call that only ends when its client is closed", async () => {
  await tell('close')
  // The fake client emits `closed` when it is closed.
  expect(await closeClients(slots, pool, WITHIN_MS)).toEqual(['close of c0'])
})

it('reports a close that does not end, without waiting for it, and each hanging call once', async () => {
  await tell('subscribe')
  await open.invoke({ f: 'neverClose', value: null })
  expect(await closeClients(slots, pool, BRIEF_MS)).toEqual(['subscribe of c0', 'close of process 0'])
})

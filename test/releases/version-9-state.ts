/**
 * Writes, reads and continues the state of the features that came with release 0.7.0 and machine version 9: trust
 * rules, protected names, the time of the last backup, groups of streams in memory, and HyperLogLogs.
 */
import assert from 'node:assert/strict'
import type { Client } from '../../client/index.ts'
import { type AdapterPorts, withRedis } from './protocol-clients.ts'

const CALL = 'return redis.call(unpack(ARGV))'
const members = (from: number, count: number) => Array.from({ length: count }, (_, i) => `visitor ${from + i}`)
const reading = (consumer: string, stream: string) =>
  ['GROUP', 'workers', consumer, 'COUNT', 1, 'STREAMS', stream, '>'] as const

export async function writeVersion9State(client: Client, ports: AdapterPorts): Promise<void> {
  await client.admin.setUser('staff', { rights: { queues: ['payments.#'] }, trust: { 'corp:sub=ann': true } })
  await client.admin.protect('payments.#')
  await client.admin.recordBackup()
  await client.queue('payments.due').declare()
  await client.queue('payments.due').send('invoice')
  await withRedis(ports, async (redis) => {
    await redis.xgroup('CREATE', 'moved-tasks', 'workers', '0', 'MKSTREAM')
    for (const id of ['1-1', '1-2']) await redis.xadd('moved-tasks', id, 'task', id)
    await redis.xreadgroup(...reading('first', 'moved-tasks'))
    // The script moves this stream into memory, with its group and its pending entry.
    await redis.eval(CALL, 0, 'XADD', 'moved-tasks', '1-3', 'task', '1-3')
    await redis.pfadd('sparse', ...members(0, 3))
    await redis.pfadd('dense', ...members(0, 5_000))
  })
}

/** Leaves commands in the log after the last checkpoint, so that a start must apply them again. */
export async function writeLateVersion9State(client: Client, ports: AdapterPorts): Promise<void> {
  await client.admin.setUser('staff', { trust: { 'corp:sub=bob': true } })
  await client.admin.setUser('staff', { trust: { 'corp:sub=bob': null } })
  await client.admin.protect('late')
  await client.admin.unprotect('late')
  await withRedis(ports, async (redis) => {
    await redis.pfmerge('merged', 'sparse', 'dense')
    await redis.eval(CALL, 0, 'XGROUP', 'CREATE', 'late-tasks', 'workers', '0', 'MKSTREAM')
    await redis.xadd('late-tasks', '1-1', 'task', '1-1')
    await redis.xreadgroup(...reading('first', 'late-tasks'))
  })
}

/** Reads what `writeLateVersion9State` does not change. The definitions have the rules and the patterns. */
export async function readVersion9State(client: Client, ports: AdapterPorts): Promise<object> {
  assert.ok((await client.admin.cluster()).lastBackupMs)
  return withRedis(ports, async (redis) => ({
    entries: await redis.xrange('moved-tasks', '-', '+'),
    pending: await redis.eval(CALL, 0, 'XPENDING', 'moved-tasks', 'workers'),
    counts: [await redis.pfcount('sparse'), await redis.pfcount('dense')],
    lengths: [await redis.strlen('sparse'), await redis.strlen('dense')],
  }))
}

/** `ann` has logged in with a token that the trust rule admits. */
export async function expectVersion9Continues(ann: Client, ports: AdapterPorts, hasLateState: boolean): Promise<void> {
  await assert.rejects(ann.queue('payments.due').purge(), /protected by the pattern/)
  const bodies = (await ann.queue('payments.due').receive()).map(({ body }) => body)
  assert.deepEqual(bodies, ['invoice'])
  await withRedis(ports, async (redis) => {
    const next = await redis.xreadgroup(...reading('second', 'moved-tasks'))
    assert.deepEqual(next, [['moved-tasks', [['1-2', ['task', '1-2']]]]])
    assert.equal(await redis.xack('moved-tasks', 'workers', '1-1'), 1)
    assert.equal(await redis.pfcount('merged'), hasLateState ? await redis.pfcount('dense') : 0)
    assert.equal(await redis.xack('late-tasks', 'workers', '1-1'), hasLateState ? 1 : 0)
    assert.deepEqual([await redis.pfadd('dense', ...members(0, 100)), await redis.pfadd('sparse', 'new')], [0, 1])
  })
}

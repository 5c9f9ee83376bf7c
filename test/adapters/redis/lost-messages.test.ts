/** What Redis clients get from a single node after a repair has given up the bodies of some messages. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { repairNode, startNode } from '../../../node/index.ts'
import { clientAt, numbered } from '../../cli/migration.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { freePorts, realDiskFolder } from '../../support/place.ts'
import { errorOf, REDIS_PORT } from './cluster.ts'

async function start(dataDir: string) {
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const options = { id: 'n1', listen, dataDir, cluster: { n1: `ws://${listen}` }, segmentBytes: 2 * 1024 * 1024 }
  const node = await startNode({ ...options, ...REDIS_PORT, thread: false, logger: false })
  closeAfterTest({ close: () => node.stop() })
  await node.ready()
  return { node, redis: clientAt(node.adapterPorts.redis!, { retryStrategy: () => null }) }
}

it('a pop returns the intact elements, and other commands say that the loss is permanent', async () => {
  const dataDir = realDiskFolder()
  closeAfterTest({ close: async () => rmSync(dataDir, { recursive: true, force: true }) })
  const before = await start(dataDir)
  for (const batch of ['first', 'lost-a', 'middle', 'lost-b', 'last', 'lost-c', 'rest'])
    await before.redis.rpush('jobs', ...numbered(3, batch))
  await before.redis.set('value', 'lost-d'.padEnd(2_000))
  await before.redis.xadd('events', '1-1', 'field', 'lost-e')
  await before.node.stop()
  const file = path.join(dataDir, 'wal', '0000000000000001.wal')
  const bytes = readFileSync(file)
  for (const letter of 'abcde') bytes[bytes.indexOf(`lost-${letter}`)]! ^= 1
  writeFileSync(file, bytes)
  await repairNode(dataDir, { acceptLoss: true })

  const { redis } = await start(dataDir)
  for (const read of [
    () => redis.get('value'),
    () => redis.xrange('events', '-', '+'),
    () => redis.lrange('jobs', 0, -1),
  ])
    expect(await errorOf(read())).toMatch(/^REFUSED a message is lost permanently/)
  expect(await redis.lpop('jobs', 14)).toEqual([...numbered(3, 'first'), ...numbered(3, 'middle'), 'last0', 'last1'])
  const replies = await redis.pipeline().lpop('jobs').lpop('jobs').blpop('jobs', 1).lpop('jobs', 2).exec()
  const applied = expect.stringMatching(/^REFUSED the command was applied, but a message is lost permanently/)
  expect(replies!.map(([error, value]) => error?.message ?? value)).toEqual(['last2', applied, applied, ['rest0']])
  expect(await redis.lrange('jobs', 0, -1)).toEqual(['rest1', 'rest2'])
  await redis.set('value', 'new')
  expect(await redis.get('value')).toBe('new')
})

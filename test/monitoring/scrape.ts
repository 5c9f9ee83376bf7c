/** The alert rules and dashboards of the package, and a scrape of a node's metrics. */

import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { expect } from 'vitest'
import { connect, runLink } from '../../client/index.ts'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { REDIS_PORT, redisAt } from '../adapters/redis/cluster.ts'
import { testFolder } from '../bucket/real-nodes.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'

const folder = path.resolve(import.meta.dirname, '../../monitoring')

/** File → text. */
export const monitoringFiles: Readonly<Record<string, string>> = Object.fromEntries(
  readdirSync(folder).map((file) => [file, readFileSync(path.join(folder, file), 'utf8')]),
)

/** Starts two nodes with the features that have metrics only when they are used: a stream, a group, a bucket and a link. */
export async function startMonitoredMesh() {
  const store = closeAfterTest(await MemoryObjectStore.start())
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, bucket: store.nodeOption(testFolder()) }, 2))
  const client = await mesh.clientOf()
  await client.admin.setBucket('s3://meshmq')
  await client.admin.recordBackup()
  await client.stream('events').declare({ retention: 'forever', keys: true })
  await client.stream('events').group('all').declare()
  await client.stream('copies').declare({ retention: 'forever' })
  const stop = new AbortController()
  const running = runLink({
    name: 'copy',
    from: client,
    stream: 'events',
    to: client,
    into: 'copies',
    signal: stop.signal,
  })
  await eventually(async () => (await client.admin.links()).length > 0)
  stop.abort()
  await running
  return { mesh, client }
}

/** Returns a scrape of the leader of such nodes. They also have a queue with a message, a dead letter, services, a quota and a failing script. */
export async function scrapeNode(): Promise<string> {
  const { mesh, client } = await startMonitoredMesh()
  const jobs = client.queue('jobs')
  await jobs.declare()
  await jobs.send('dies')
  const [message] = await jobs.receive()
  await message!.reject()
  await jobs.send('waits')
  // One pattern more than have series of their own.
  await Promise.all(Array.from({ length: 201 }, (_, i) => client.respond(`price."${i}\\`, () => 1)))
  await client.admin.setLimit('redisScriptUnits', 100_000)
  for (let i = 0; i < 2; i++) await expect(redisAt(mesh).eval('while true do end', 1, 'key')).rejects.toThrow('OOM')
  const leader = mesh.url(await mesh.leader())
  // A node counts the requests of its own clients.
  await closeAfterTest(await connect(leader, { logger: false })).request('price."0\\', 0)
  await client.admin.setUser('root', { password: 'root secret', rights: { admin: true }, quotas: { queues: 1 } })
  const headers = { authorization: `Basic ${btoa('root:root secret')}` }
  return eventually(async () => {
    const scrape = await (await fetch(`${leader.replace('ws', 'http')}/metrics`, { headers })).text()
    // The nodes compare their clocks after a while.
    expect(scrape).toContain('meshmq_clock_ahead_seconds ')
    return scrape
  })
}

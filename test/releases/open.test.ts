/**
 * Opens data directories that earlier releases wrote (write.js), and expects all their data. Each folder beside this
 * file is one release. The directories of a release are never written again; a later release adds its own.
 */
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import type { Client, QueueStats } from '../../client/index.ts'
import { backupNode, restoreNode } from '../../node/index.ts'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { agreedState } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { unpack } from './released.ts'
import { newestOrAll, RELEASES } from './releases.ts'

/** What the release reported about the data before its processes ended. */
interface Report {
  readonly queues: Readonly<Record<string, Pick<QueueStats, 'ready' | 'unsettled' | 'delayed' | 'bindings'>>>
  readonly published: readonly string[]
}

/** Longer than the time after which messages of a client that is gone return to their queue, milliseconds. */
const HELD_MS = 60_000

/** `how`: which nodes start, or `restored` for a backup of the first directory. */
async function open(release: string, kind: string, how: string): Promise<{ report: Report; mesh: LoopbackMesh }> {
  const from = path.join(import.meta.dirname, release, kind)
  const mesh = closeAfterTest(await LoopbackMesh.prepare({}, readdirSync(from).length - 1))
  if (how === 'restored') {
    unpack(path.join(from, 'n1'), mesh.dataDir('left'))
    const file = backupNode(mesh.dataDir('left'))
    await restoreNode({ file, id: 'n1', cluster: { n1: mesh.url('n1') }, dataDir: mesh.dataDir('n1') })
  } else for (const id of mesh.ids) unpack(path.join(from, id), mesh.dataDir(id))
  await Promise.all((how === 'restored' ? mesh.ids : how.split(' ')).map((id) => mesh.startNode(id)))
  await mesh.ready()
  return { report: JSON.parse(readFileSync(path.join(from, 'told.json'), 'utf8')) as Report, mesh }
}

/** Returns the body and attempt of each waiting message, in order. */
async function takeAll(client: Client, queue: string): Promise<{ ids: string[]; report: unknown[] }> {
  const messages = await client.queue(queue).receive({ max: 1_000, waitMs: HELD_MS })
  for (const message of messages) await message.ack()
  return { ids: messages.map(({ id }) => id), report: messages.map(({ body, attempt }) => [body, attempt]) }
}

const held = [{ order: 30, note: 'n'.repeat(100) }, 2]
const early = Array.from({ length: 8 }, (_, i) => [{ order: 32 + i, note: 'n'.repeat(100) }, 1])
const late = Array.from({ length: 10 }, (_, i) => [{ order: 100 + i }, 1])
/** `job 0` was given back, and `job 1` is delayed for a day. */
const jobs = [['job 0', 2], ...Array.from({ length: 8 }, (_, i) => [`job ${2 + i}`, 1])]

const lost = [[{ order: 'torn' }, 1]]

describe.each([RELEASES[0], ...newestOrAll(RELEASES.slice(1))])('data that release $version wrote', ({ release }) => {
  test.each([
    { kind: 'sole', how: 'n1', title: 'a node alone, whose last write was torn, has all but that', torn: [] },
    { kind: 'three', how: 'n1 n2 n3', title: 'three nodes have what one of them lost', torn: lost },
    { kind: 'three', how: 'n2 n3', title: 'two of three nodes have everything', torn: lost },
  ])('$title', async ({ kind, how, torn }) => {
    const { report, mesh } = await open(release, kind, how)
    const first = how.slice(0, 2)
    expect(mesh.node(first).status().machine.version).toBe(MACHINE_VERSION_MIN)
    const [urls, client] = [mesh.runningUrls, await mesh.client(first)]
    for (const [queue, before] of Object.entries(report.queues)) {
      const more = before.bindings.some((pattern) => pattern !== 'jobs.#') ? torn.length : 0
      const { ready, unsettled, delayed, bindings } = await client.queue(queue).stats({ consistent: true })
      expect([ready + unsettled, delayed, bindings]).toEqual([
        before.ready + before.unsettled + more,
        before.delayed,
        before.bindings,
      ])
    }
    const orders = await takeAll(client, 'orders')
    // A client of the release held one message when all processes ended. It is requeued when that client's grace period
    // ends.
    const isBack = orders.report.length > early.length + late.length + torn.length
    if (isBack) orders.ids.shift()
    expect(isBack ? orders.report.shift() : (await takeAll(client, 'orders')).report[0]).toEqual(held)
    expect(orders.report).toEqual([...early, ...late, ...torn])
    // The release has made the first part of an id. A later release may add something to it.
    const ids = orders.ids.slice(early.length, early.length + late.length)
    expect(ids.every((id, i) => id.startsWith(report.published[i]!))).toBe(true)
    expect((await takeAll(client, 'jobs')).report).toEqual(jobs)
    const { id } = await client.publish('orders.new', 'after the upgrade')
    expect((await takeAll(client, 'orders')).ids).toEqual([id])
    if (urls.length > 1) await agreedState(urls)
  })

  test('a backup of a directory has the messages, and is served under current rules', async () => {
    const { report, mesh } = await open(release, 'sole', 'restored')
    expect(mesh.node('n1').status().machine.version).toBe(MACHINE_VERSION_MIN)
    const client = await mesh.client('n1')
    for (const [queue, { ready, unsettled, delayed }] of Object.entries(report.queues))
      expect(await client.queue(queue).stats()).toMatchObject({ ready: ready + unsettled, delayed })
  })
})

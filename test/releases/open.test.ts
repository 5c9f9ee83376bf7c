/**
 * Opens data directories that earlier releases wrote (write.js), and expects all their data. Each folder beside this
 * file is one release. The directories of a release are never written again; a later release adds its own.
 */
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import path from 'node:path'
import { afterEach, describe, expect, test } from 'vitest'
import { type Client, connect, type QueueStats } from '../../client/index.ts'
import { type MeshNode, startNode } from '../../node/index.ts'
import { agreedState } from '../support/admin.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { unpack } from './released.ts'
import { newestOrAll, RELEASES } from './releases.ts'

/** What the release reported about the data before its processes ended. */
interface Report {
  readonly queues: Readonly<Record<string, Pick<QueueStats, 'ready' | 'unsettled' | 'delayed' | 'bindings'>>>
  readonly published: readonly string[]
}

/** Longer than the time after which messages of a client that is gone return to their queue, milliseconds. */
const HELD_MS = 60_000

const closing: (() => unknown)[] = []

afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close()
})

async function open(release: string, kind: string): Promise<{ report: Report; urls: string[]; client: Client }> {
  const from = path.join(import.meta.dirname, release, kind)
  const folder = realDiskFolder()
  closing.push(() => rmSync(folder, { recursive: true, force: true }))
  const ids = readdirSync(from).filter((each) => each !== 'told.json')
  const ports = await freePorts(ids.length)
  const cluster = Object.fromEntries(ids.map((id, i) => [id, `ws://127.0.0.1:${ports[i]}`]))
  const nodes = await Promise.all(
    ids.map((id) => {
      const dataDir = path.join(folder, id)
      unpack(path.join(from, id), dataDir)
      // The log files are small, as they were in the release.
      return startNode({ id, listen: new URL(cluster[id]!).host, dataDir, cluster, logger: false })
    }),
  )
  closing.push(() => Promise.all(nodes.map((node: MeshNode) => node.stop())))
  await Promise.all(nodes.map((node) => node.ready()))
  const urls = Object.values(cluster)
  const client = await connect({ servers: urls })
  closing.push(() => client.close())
  return { report: JSON.parse(readFileSync(path.join(from, 'told.json'), 'utf8')) as Report, urls, client }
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

describe.each(newestOrAll(RELEASES))('data that release $version wrote', ({ release }) => {
  test.each([
    { kind: 'sole', title: 'a node alone, whose last write was torn, has all but that', torn: [] },
    { kind: 'three', title: 'three nodes have what one of them lost', torn: [[{ order: 'torn' }, 1]] },
  ])('$title', async ({ kind, torn }) => {
    const { report, urls, client } = await open(release, kind)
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
})

/** Clusters with a stream `s`, and runners of links between them. All are closed after their test. */
import { appendFileSync } from 'node:fs'
import path from 'node:path'
import { expect } from 'vitest'
import {
  type Client,
  type LinkOptions,
  resetLink,
  runLink,
  type StreamMessage,
  type StreamOptions,
} from '../../client/index.ts'
import { restoreNode } from '../../node/index.ts'
import { LINKS_STORE, type LinkRecord } from '../../wire/model/links/link.ts'
import { LoopbackMesh, type MeshNodeOptions } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { realDiskFolder } from '../support/place.ts'

export interface Cluster {
  readonly mesh: LoopbackMesh
  readonly client: Client
}

export const PATIENTLY = { timeout: 60_000 }

export async function clusterOf(mesh: LoopbackMesh): Promise<Cluster> {
  return { mesh, client: await mesh.clientOf(mesh.urls, { logger: false }) }
}

export async function startCluster(
  stream: Partial<StreamOptions> = {},
  options: MeshNodeOptions = {},
  nodes = 1,
): Promise<Cluster> {
  const cluster = await clusterOf(closeAfterTest(await LoopbackMesh.start(options, nodes)))
  await cluster.client.stream('s').declare({ retention: 'forever', ...stream })
  return cluster
}

/** Takes a backup, and returns a function that restores it into a new cluster. */
export async function backUp({ client }: Cluster, options: MeshNodeOptions = {}): Promise<() => Promise<Cluster>> {
  const file = path.join(realDiskFolder(), 'backup')
  for await (const part of client.admin.backup()) appendFileSync(file, part)
  return async () => {
    const mesh = closeAfterTest(await LoopbackMesh.prepare(options, 1))
    await restoreNode({ file, id: 'n1', cluster: { n1: mesh.url('n1') }, dataDir: mesh.dataDir('n1') })
    await (await mesh.startNode('n1')).ready()
    return clusterOf(mesh)
  }
}

export function run(from: Cluster, to: Cluster, options: Partial<LinkOptions> = {}) {
  const stop = new AbortController()
  const ended = runLink({ name: 'l', from: from.client, stream: 's', to: to.client, signal: stop.signal, ...options })
  const settled = ended.catch(() => {})
  const close = async () => {
    stop.abort()
    await settled
  }
  return closeAfterTest({ ended, close })
}

export async function append({ client }: Cluster, ...bodies: unknown[]): Promise<void> {
  await Promise.all(bodies.map((body) => client.stream('s').append('t', body)))
}

export async function createAgain(
  { client }: Cluster,
  stream = 's',
  options: Partial<StreamOptions> = {},
): Promise<void> {
  await client.stream(stream).delete()
  await client.stream(stream).declare({ retention: 'forever', ...options })
}

export function reset(from: Cluster, to: Cluster, start: 'first' | 'new', name = 'l'): Promise<void> {
  return resetLink({ name, from: from.client, to: to.client, start })
}

export async function copyAndEnd(from: Cluster, to: Cluster, ...bodies: unknown[]): Promise<void> {
  await append(from, ...bodies)
  const runner = run(from, to)
  await untilBodies(to, bodies)
  await runner.close()
}

export async function messagesIn({ client }: Cluster, stream = 's'): Promise<StreamMessage[]> {
  const messages: StreamMessage[] = []
  for await (const message of client.stream(stream).read({ follow: false })) messages.push(message)
  return messages
}

export async function untilBodies(cluster: Cluster, expected: unknown[], stream = 's'): Promise<void> {
  await expect.poll(() => bodiesIn(cluster, stream), PATIENTLY).toEqual(expected)
}

export async function untilLink({ client }: Cluster, expected: object, name = 'l'): Promise<void> {
  await expect
    .poll(async () => (await client.admin.links()).find(({ link }) => link === name), PATIENTLY)
    .toMatchObject(expected)
}

export function stopped(kind: string, text: string): object {
  return { state: 'stopped', problem: { kind, message: expect.stringContaining(text) } }
}

export const AUDIT = { name: 'audit', stream: 'audit' }

/** Both clusters have the streams `s` and `audit`, which are bound to the topic `t`. */
export async function startPair(options: MeshNodeOptions = {}): Promise<[Cluster, Cluster]> {
  const clusters = await Promise.all([startCluster({ bind: 't' }), startCluster({ bind: 't' }, options)])
  for (const { client } of clusters) await client.stream('audit').declare({ retention: 'forever', bind: 't' })
  return clusters
}

export async function untilMarkers({ client }: Cluster, count: number): Promise<void> {
  const markers = async () => (await client.store(LINKS_STORE).keys()).filter((key) => key.startsWith('meshmq.linked'))
  await expect.poll(markers, PATIENTLY).toHaveLength(count)
}

/** Runs a link until it is ready to copy, and ends its runner. */
export async function create(from: Cluster, to: Cluster, options: Partial<LinkOptions> = {}): Promise<void> {
  const runner = run(from, to, options)
  const record = () => to.client.store<LinkRecord>(LINKS_STORE).get(options.name ?? 'l')
  await expect.poll(async () => (await record())?.value.isMarked, PATIENTLY).toBeDefined()
  await runner.close()
}

export async function bodiesIn(cluster: Cluster, stream = 's'): Promise<unknown[]> {
  return (await messagesIn(cluster, stream)).map(({ body }) => body)
}

/** Leaves the record as a runner of release 0.4.0 writes it. */
export async function downgradeRecord({ client }: Cluster, name = 'l'): Promise<void> {
  const store = client.store<LinkRecord>(LINKS_STORE)
  const { version, stream, into, source, offsets, seen, lag, copied, skipped, filtered } = (await store.get(name))!
    .value
  await store.set(name, { version, stream, into, source, offsets, seen, lag, copied, skipped, filtered })
}

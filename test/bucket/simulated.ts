/** An object store in simulated time, and a simulated cluster whose stream `s` offloads to it. */
import { BucketError, type ObjectStore } from '../../node/bucket/store.ts'
import type { Clock } from '../../raft/index.ts'
import { Cluster, type ClusterSetup, namesOn } from '../streams/support/cluster.ts'
import type { SimulatedNode } from '../system/node.ts'

export const DELETE_AFTER_MS = 5_000

interface Call {
  readonly node: string
  readonly method: keyof ObjectStore
  readonly key: string
}

export class SimulatedBucket {
  readonly objects = new Map<string, Uint8Array>()
  readonly calls: Call[] = []
  /** Decides how a call fails. A stalled call continues when its fault has ended. */
  fault: (call: Call) => 'down' | 'missing' | 'stalled' | 'corrupting' | false = () => false
  /** The age that a listing reports for every object. */
  ageMs = 0
  latencyMs = 4
  downloadedBytes = 0

  get segmentKeys(): string[] {
    return [...this.objects.keys()].filter((key) => key.includes('.seg.')).sort()
  }

  /** The clock of a crashed node runs no timer, so its calls end before or after their effect. */
  open(node: string, clock: Clock): ObjectStore {
    const wait = (ms: number) => new Promise<void>((resolve) => clock.setTimer(ms, resolve))
    const call = async <Result>(method: Call['method'], key: string, effect: (corrupts: boolean) => Result) => {
      this.calls.push({ node, method, key })
      await wait(this.latencyMs / 2)
      while (this.fault({ node, method, key }) === 'stalled') await wait(200)
      const fault = this.fault({ node, method, key })
      if (fault === 'down' || fault === 'missing') throw new BucketError(`${key} is ${fault}`, fault === 'missing')
      const result = effect(fault === 'corrupting')
      await wait(this.latencyMs / 2)
      return result
    }
    const listing = (prefix: string) =>
      [...this.objects]
        .filter(([key]) => key.startsWith(prefix))
        .map(([key, { length }]) => ({ key, bytes: length, ageMs: this.ageMs }))
    return {
      put: (key, parts) =>
        call('put', key, (corrupts) => {
          const bytes = Buffer.concat(parts)
          if (corrupts) bytes[bytes.length >> 1]! ^= 1
          this.objects.set(key, bytes)
        }),
      get: (key, position, length) =>
        call('get', key, () => {
          this.downloadedBytes += length
          return new Uint8Array(this.#stored(key).subarray(position, position + length))
        }),
      copy: (from, to) =>
        call('copy', to, () => {
          // As in SeaweedFS, the error does not say that the source is missing.
          if (!this.objects.has(from)) throw new BucketError(`${from} is an invalid argument`)
          this.objects.set(to, this.#stored(from))
        }),
      delete: (key) => call('delete', key, () => void this.objects.delete(key)),
      async *list(prefix) {
        yield await call('list', prefix, () => listing(prefix))
      },
    }
  }

  #stored(key: string): Uint8Array {
    const bytes = this.objects.get(key)
    if (bytes === undefined) throw new BucketError(`${key} is missing`, true)
    return bytes
  }
}

export async function bucketCluster({
  localBytes = 0,
  ...setup
}: ClusterSetup & { readonly localBytes?: number } = {}) {
  const store = new SimulatedBucket()
  const prepare = (node: SimulatedNode, limit = localBytes) => {
    node.bucket = { open: (clock) => store.open(node.id, clock), localBytes: limit }
  }
  const cluster = await Cluster.start({ ...setup, prepare })
  const { client } = cluster
  await cluster.run(client.admin.setBucket('s3://acme/prod', { deleteAfterMs: DELETE_AFTER_MS }))
  await cluster.run(client.stream('s').declare({ retention: 'forever', offload: true }))
  const bucket = () => cluster.leader.core!.replica.machine.bucket
  await cluster.until(() => Boolean(bucket().current?.folder))
  const copiesOn = (node: SimulatedNode) => namesOn(node).filter((name) => bucket().segment(name)?.object)
  const uploaded = () => cluster.until(() => bucket().usage()!.waitingBytes === 0)
  return {
    cluster,
    store,
    admin: client.admin,
    bucket,
    copiesOn,
    uploaded,
    liveKeys: () =>
      bucket()
        .offloaded()
        .map(({ object }) => object.key),
    async evicted(nodes = cluster.nodes) {
      await uploaded()
      await cluster.until(() => nodes.every((node) => copiesOn(node).length === 0))
    },
    async restartWith(limit: number, nodes = cluster.nodes) {
      for (const node of nodes) {
        node.crash()
        prepare(node, limit)
      }
      await cluster.restart()
    },
  }
}

export function warningsOf({ core }: SimulatedNode): string {
  return (core!.report.ready().warnings ?? []).join('\n')
}

/**
 * A user's TypeScript program. It is only type-checked, against the previous release and against the present source
 * (test/releases/types.test.ts). It builds the results of its calls as a unit test would.
 */
import {
  type BucketCheck,
  type BucketFault,
  type BucketMember,
  type BucketStatus,
  type Client,
  type LinkOptions,
  type LinkProblem,
  type LinkStats,
  type Policy,
  resetLink,
  runLink,
  type StandardSchema,
} from 'meshmq'
import { backupNode, type NodeOptions, restoreNode, startNode, verifyBackup } from 'meshmq/node'

declare const client: Client
declare const remote: Client
declare const text: StandardSchema<string, string>
declare const signal: AbortSignal

export async function useFlows(): Promise<unknown[]> {
  const books = client.queue<{ title: string }>('books')
  const chapters = client.queue<number>('chapters')
  await books.consume(async (message) => [
    ...(await message.childResults<string>()),
    ...(await message.childResults(text)),
  ])
  const { id, ids } = await client.flow(
    {
      queue: books,
      body: { title: 'Queues' },
      dedupId: 'queues',
      onChildFailure: 'continue',
      children: [
        { queue: chapters, body: 1, maxAttempts: 3 },
        { queue: 'covers', body: null, delayMs: 5 },
      ],
    },
    { signal },
  )
  const blocked: number | undefined = (await books.stats()).blocked
  return [ids.length, blocked, await books.flowOf(id), await books.status({ dedupId: 'queues' })]
}

export async function useBucket(): Promise<unknown[]> {
  const { admin } = client
  const set: Promise<void> = admin.setBucket('s3://acme/prod', { deleteAfterMs: 60_000, signal })
  await client.stream('orders').declare({ retention: 'forever', offload: true })
  const status: BucketStatus | undefined = await admin.bucketStatus()
  const { faults, orphans }: BucketCheck = await admin.checkBucket({ full: true, deleteOrphans: true })
  for (const { key } of faults) await admin.acceptObjectLoss(key, { signal })
  const parts: Uint8Array[] = []
  for await (const part of admin.backup({ refer: true })) parts.push(part)
  return [set, status?.lost.toFixed(), status?.members.map(({ damaged }) => damaged?.toFixed()), orphans.toFixed()]
}

export async function useNode(dataDir: string): Promise<unknown[]> {
  const bucket = { endpoint: 'http://127.0.0.1:9000', region: 'eu-west-1', credentialsFile: 's3', localBytes: 0 }
  const cluster = { n1: 'ws://127.0.0.1:7101' }
  const options: NodeOptions = { id: 'n1', listen: '127.0.0.1:7101', dataDir, cluster, bucket, machineVersionMax: 6 }
  const verified = await verifyBackup(backupNode(dataDir, { refer: true, acceptLoss: false }))
  const restored = await restoreNode({ file: backupNode(dataDir), id: 'n1', cluster, dataDir })
  return [verified.refersTo?.validUntil, verified.missingPages, restored.messages.toFixed(), await startNode(options)]
}

export async function useLinks(): Promise<unknown[]> {
  const link: LinkOptions = { name: 'eu', from: remote, stream: 'refunds', to: client, into: 'all', maxHops: 1, signal }
  const running: Promise<void> = runLink({ ...link, start: 'first' })
  await resetLink({ name: 'eu', from: remote, to: client, start: 'new' })
  const remedies: Record<LinkProblem['kind'], string> = {
    source: 'reset',
    gap: 'skip',
    refused: 'skip',
    setup: 'grant',
  }
  const colors: Record<LinkStats['state'], string> = { running: 'green', stalled: 'yellow', stopped: 'red' }
  const rows = (await client.admin.links()).map(({ state, problem }) => [
    colors[state],
    problem && remedies[problem.kind],
  ])
  await client.admin.skipLink('eu')
  await client.admin.removeLink('eu')
  return [running, rows]
}

export async function shareCluster(): Promise<unknown[]> {
  const { admin } = client
  const policy: Policy = {
    policy: 'cap',
    virtualHost: '/',
    operator: true,
    pattern: '.',
    definition: { 'max-length': 9 },
  }
  await admin.setPolicy(policy)
  await admin.setLimit('flowJobs', 10)
  await admin.setLimit('queues', null)
  await admin.addVirtualHost('shop', { metadata: { tags: ['web'], defaultQueueType: 'quorum' } })
  await admin.setUser('clerk', {
    scram: true,
    rights: { read: ['in'], write: ['desk-*'], configure: ['own'], policymaker: true },
    quotas: { diskBytes: 2 ** 30, queuedMessages: null },
  })
  const priorities: number[] = (await admin.policies()).map(({ priority }) => priority)
  return [priorities, await admin.limits(), await admin.groups(), await admin.problems(), await admin.nodes()]
}

/** Results for the unit tests of a program that monitors a cluster. */
const member: BucketMember = { node: 'n1' }
const fault: BucketFault = { key: 'k', stream: 'orders', partition: 0, first: 0, next: 9, problem: 'missing' }

export const fakeStatus: BucketStatus = {
  url: 's3://acme/prod',
  folder: 'f',
  deleteAfterMs: 1_000,
  objects: 1,
  objectBytes: 1,
  offloadedBytes: 1,
  waitingBytes: 0,
  deletions: 0,
  deletionBytes: 0,
  borrowed: 0,
  lost: 0,
  members: [member],
}

// Release 0.8.0 has made these two fields required.
export const fakeCheck: Omit<BucketCheck, 'lost' | 'borrowed'> = {
  objects: 1,
  faulty: 1,
  faults: [fault],
  orphans: 0,
  orphanBytes: 0,
  deletedOrphans: 0,
}

export const fakeLink: LinkStats = {
  link: 'eu',
  stream: 'refunds',
  into: 'all',
  state: 'stopped',
  problem: { kind: 'gap', message: 'messages are gone' },
  lastError: undefined,
  lag: 1,
  lagMs: 1,
  copied: 0,
  skipped: 0,
  filtered: 0,
  updatedAt: new Date(),
}

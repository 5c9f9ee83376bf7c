/**
 * A rolling upgrade of real processes from the previous release, with a bucket and links. Meanwhile streams offload
 * their segments, retention deletes objects, and links copy to and from a second cluster, which stays at the release.
 */

import { beforeAll, expect, it } from 'vitest'
import * as present from '../../client/index.ts'
import { BUCKET, MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { testFolder } from '../bucket/real-nodes.ts'
import { runCli } from '../cli/run-cli.ts'
import { importReleased, releasedBin } from '../releases/released.ts'
import { NEWEST_RELEASE } from '../releases/releases.ts'
import { statusOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { HANG_MS, REFUSAL, startCluster } from './for-test.ts'
import { packMeshmq } from './packed.ts'
import type { NodeProcess } from './process-cluster.ts'

/** Five messages of this size begin a new segment. */
const PADDING = '.'.repeat(3_000)
const MESSAGES_PER_STEP = 6
const OFFLOADED = { segmentBytes: 16_384, offload: true } as const

beforeAll(packMeshmq, 200_000)

async function numbersIn(client: present.Client, stream: string): Promise<number[]> {
  const numbers: number[] = []
  for await (const { body } of client.stream<{ number: number }>(stream).read({ from: 'first', follow: false }))
    numbers.push(body.number)
  return numbers
}

/** Copies `orders` to the remote cluster, and `refunds` from there, with the runners of this SDK. */
async function startLinks(sdk: typeof present, servers: string[], remoteServers: string[]) {
  const local = closeAfterTest(await sdk.connect({ servers, logger: false }))
  const remote = closeAfterTest(await sdk.connect({ servers: remoteServers, logger: false }))
  const stop = new AbortController()
  const ended = Promise.all([
    sdk.runLink({ name: 'outbound', from: local, stream: 'orders', to: remote, signal: stop.signal }),
    sdk.runLink({ name: 'inbound', from: remote, stream: 'refunds', to: local, signal: stop.signal }),
  ])
  // `close` reports the failure.
  ended.catch(() => {})
  return closeAfterTest({
    async close() {
      stop.abort()
      await ended
    },
  })
}

it(
  'keeps offloading and copying while nodes go from the previous release to this build, and back',
  async () => {
    const released = releasedBin()
    const old = await importReleased('client/index.js')
    const store = closeAfterTest(await MemoryObjectStore.start())
    const running = await startCluster({ bucket: store.nodeOption(testFolder()) }, 3, released)
    const other = await startCluster({}, 1, released)
    const client = closeAfterTest(await present.connect({ servers: running.urls, logger: false }))
    const remote = closeAfterTest(await present.connect({ servers: other.urls, logger: false }))
    await client.admin.setBucket(`s3://${BUCKET}/prod`, { deleteAfterMs: 1_000 })
    for (const name of ['orders', 'refunds']) {
      await client.stream(name).declare({ retention: 'forever', ...OFFLOADED })
      await remote.stream(name).declare({ retention: 'forever' })
    }
    const bucket = async () => (await client.admin.bucketStatus())!
    const claims = () => [...store.objects.keys()].filter((key) => key.includes('/claim.'))
    const sent: number[] = []
    const send = async () => {
      for (let i = 0; i < MESSAGES_PER_STEP; i++) {
        const body = { number: sent.length, PADDING }
        await Promise.all([
          client.stream('orders').append('orders', body),
          remote.stream('refunds').append('refunds', body),
        ])
        sent.push(body.number)
      }
    }
    const expectCopied = async () => {
      await expect.poll(() => numbersIn(remote, 'orders'), { timeout: 60_000 }).toEqual(sent)
      await expect.poll(() => numbersIn(client, 'refunds'), { timeout: 60_000 }).toEqual(sent)
    }
    const untilOffloaded = () => eventually(async () => (await bucket()).waitingBytes === 0, { pollMs: 100 })
    const restart = async (node: NodeProcess, bin?: string) => {
      await Promise.all([running.restart(node, bin), send()])
      await expectCopied()
      await untilOffloaded()
    }
    /** Offloads a further stream. Returns a function that deletes it, and waits until its objects are gone. */
    const offloadBriefly = async (name: string) => {
      await untilOffloaded()
      const before = new Set(store.objects.keys())
      await client.stream(name).declare({ retention: 'forever', ...OFFLOADED })
      for (let i = 0; i < MESSAGES_PER_STEP; i++) await client.stream(name).append(name, PADDING)
      const key = await eventually(() =>
        [...store.objects.keys()].find((key) => !before.has(key) && key.includes('.seg.')),
      )
      await untilOffloaded()
      return async () => {
        await client.stream(name).delete()
        await eventually(() => !store.objects.has(key), { what: `the object of ${name} is deleted` })
      }
    }

    const [deleteFirst, deleteSecond] = [await offloadBriefly('first'), await offloadBriefly('second')]
    const { folder } = await bucket()
    const oldLinks = await startLinks(old, running.urls, other.urls)
    await send()
    await expectCopied()
    const [n1, n2, n3] = running.nodes as [NodeProcess, NodeProcess, NodeProcess]
    await restart(n1)
    await restart(n2)
    await deleteFirst()
    // The runners are upgraded while the cluster is mixed, and continue at the positions that the release has written.
    await oldLinks.close()
    const links = await startLinks(present, running.urls, other.urls)
    for (const leader of [n3, n1]) {
      const servers = running.urls.flatMap((url) => ['--server', url])
      const transfer = () => runCli(['cluster', 'transfer-leader', leader.id, ...servers])
      await expect.poll(async () => (await transfer()).stderr, { timeout: 60_000 }).toContain('leads already')
      expect(await runCli(['cluster', 'upgrade', ...servers])).toMatchObject({
        code: 1,
        stderr: expect.stringContaining(n3.id),
      })
    }
    await restart(n1, released)
    await restart(n1)
    await restart(n3)
    expect((await statusOf(n3.url)).machine.version).toBe(NEWEST_RELEASE.machineVersion)

    await running.upgrade()
    expect(claims()).not.toEqual([])
    expect(claims()).toEqual(claims().map(() => expect.stringMatching(`^prod/${folder}/claim\\.`)))
    const { objects } = await bucket()
    await send()
    await expectCopied()
    await links.close()
    await eventually(async () => {
      const status = await bucket()
      return status.objects > objects && status.waitingBytes === 0 && status.members.every((m) => m.localBytes === 0)
    })
    await deleteSecond()
    for (const { url } of running.nodes) {
      const reader = closeAfterTest(await present.connect({ servers: [url] }))
      expect([await numbersIn(reader, 'orders'), await numbersIn(reader, 'refunds')]).toEqual([sent, sent])
    }
    expect(await bucket()).toMatchObject({ folder, borrowed: 0, lost: 0 })
    expect(await client.admin.checkBucket({ full: true })).toMatchObject({ faulty: 0 })
    await running.agreedState()

    await n3.stop()
    n3.bin = released
    n3.start()
    await n3.gone()
    expect(n3.output).toMatch(REFUSAL)
  },
  HANG_MS,
)

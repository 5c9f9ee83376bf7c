/**
 * Opens what a release wrote with all of its features in use (write-features.js): the directories of its three nodes,
 * its backup, and a backup that this build makes of one directory. Each cluster is upgraded and restarted, too.
 */
import { createReadStream, existsSync, readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { createGunzip } from 'node:zlib'
import { describe, expect, test } from 'vitest'
import type { Client } from '../../client/index.ts'
import { backupNode, repairNode, restoreNode } from '../../node/index.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { TestMesh } from '../integration/mesh.ts'
import { requestUpgrade } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { ACCESS_KEY_SECRET, adapterOptions, TOKEN } from './protocol-clients.ts'
import { expectProtocolsContinue } from './protocol-rules.ts'
import { type Issued, readProtocolState } from './protocol-state.ts'
import { unpack } from './released.ts'

/** What the release reported about its data. */
interface Report {
  readonly definitions: { readonly queues: readonly { readonly queue: string }[] }
  readonly messages: Readonly<Record<string, readonly { readonly id: string }[]>>
  /** From release 0.3.0 on. */
  readonly protocols?: { readonly issued: Issued; readonly state: object }
}

const OPTIONS = { tokens: [TOKEN], accessKeySecret: ACCESS_KEY_SECRET, segmentBytes: 2 * 1024 * 1024 }
const MOVED = 600

const releases = readdirSync(import.meta.dirname)
  .map((release) => ({ release, folder: path.join(import.meta.dirname, release, 'features') }))
  .filter(({ folder }) => existsSync(folder))

describe.each(releases)('all features of release $release', ({ folder }) => {
  const report = JSON.parse(readFileSync(path.join(folder, 'told.json'), 'utf8')) as Report
  const prepare = async (count: number) => closeAfterTest(await TestMesh.prepare(OPTIONS, count))
  const restore = (mesh: TestMesh, file: AsyncIterable<Uint8Array>) =>
    restoreNode({ file, id: 'n1', cluster: { n1: mesh.url('n1') }, dataDir: mesh.dataDir('n1') })

  test('are in its data directories', async () => {
    const mesh = await prepare(3)
    for (const id of mesh.ids) unpack(path.join(folder, id), mesh.dataDir(id))
    expect((await repairNode(mesh.dataDir('n1'))).findings).toEqual([])
    await check(mesh, report, ['after the backup'])
  })

  test('are in its backup', async () => {
    const mesh = await prepare(1)
    await restore(mesh, createReadStream(path.join(folder, 'backup.gz')).pipe(createGunzip()))
    await check(mesh, report, [])
    const client = await mesh.clientOf(undefined, { token: TOKEN })
    expect(await take(client, 'temporary')).toEqual(['held'])
  })

  test('are in a backup of one of its directories', async () => {
    const mesh = await prepare(1)
    unpack(path.join(folder, 'n2'), mesh.dataDir('left'))
    await restore(mesh, backupNode(mesh.dataDir('left')))
    await check(mesh, report, ['after the backup'])
  })
})

async function check(mesh: TestMesh, report: Report, late: readonly string[]): Promise<void> {
  const { protocols } = report
  const ports = () => mesh.node('n1').adapterPorts
  const start = async () => {
    await Promise.all(mesh.ids.map((id) => mesh.startNode(id, protocols && id === 'n1' ? adapterOptions() : {})))
    await mesh.ready()
    const client = await mesh.clientOf(undefined, { token: TOKEN, logger: false })
    await expectState(client, report)
    if (protocols) expect(await readProtocolState(client, ports(), protocols.issued)).toMatchObject(protocols.state)
    return client
  }
  const before = await start()
  await before.close()
  const statuses = () => mesh.ids.map((id) => mesh.node(id).status({ stateHash: true }))
  await eventually(async () => {
    const { leader } = statuses()[0]!
    if (leader !== undefined) await requestUpgrade(mesh.url(leader), { authorization: `Bearer ${TOKEN}` })
    return statuses().every(({ machine }) => machine.version === MACHINE_VERSION)
  })
  await Promise.all(mesh.ids.map((id) => mesh.stopNode(id)))
  const client = await start()
  expect(await take(client, 'late')).toEqual(late)
  await expectRules(client)
  await expectUsers(mesh)
  await expectMove(client)
  if (protocols) await expectProtocolsContinue(client, ports(), protocols.issued)
  await eventually(() => new Set(statuses().map(({ stateHash }) => stateHash)).size === 1, { what: 'the states agree' })
}

/** Checks the state without changing it. */
async function expectState(client: Client, { definitions, messages }: Report): Promise<void> {
  // The auto-delete queue goes when the session of its former consumer ends.
  const lasting = <T extends { queue: string }>(queues: readonly T[] = []) =>
    queues.filter(({ queue }) => queue !== 'temporary')
  const found = await client.admin.exportDefinitions()
  expect({ ...found, queues: lasting(found.queues) }).toMatchObject({
    ...definitions,
    queues: lasting(definitions.queues),
  })
  for (const [queue, before] of Object.entries(messages)) {
    const peeked = (await client.queue(queue).peek({ max: 9 })).toSorted((a, b) => a.id.localeCompare(b.id))
    expect(JSON.parse(JSON.stringify(peeked)), queue).toMatchObject(before)
  }
  const stats = (queue: string) => client.queue(queue).stats({ consistent: true })
  expect(await stats('billing')).toMatchObject({ delayed: 1, maxAttempts: 9 })
  expect(await stats('timed')).toMatchObject({ ready: 1, delayed: 1 })
  expect(await stats('paused')).toMatchObject({ paused: true })
  // Whether its time has come depends on today's date.
  const { ready, delayed } = await stats('scheduled')
  expect(ready + delayed).toBe(1)
  const [dead] = await client.queue('failed').peek()
  expect(dead!.deadLetters).toMatchObject([{ queue: 'billing', reason: 'rejected', error: 'no address' }])
}

async function take(client: Client, queue: string): Promise<unknown[]> {
  const messages = await client.queue(queue).receive({ max: 1_000 })
  await Promise.all(messages.map((message) => message.ack()))
  return messages.map(({ body }) => body)
}

async function expectRules(client: Client): Promise<void> {
  expect(await take(client, 'kept')).toEqual(['between settled messages'])
  expect(await take(client, 'ranked')).toEqual(['priority 9', 'priority 5', 'priority 1'])
  expect([await take(client, 'keyed'), await take(client, 'keyed')]).toEqual([['a1', 'b1'], ['a2']])
  await client.queue('once').send('paid again', { dedupId: 'payment-1' })
  expect(await take(client, 'once')).toEqual(['paid'])
  await expect(client.queue('full').send('one more')).rejects.toMatchObject({ code: 'QueueFull' })
  expect(await client.queue('failed').redrive()).toBe(1)
  expect(await take(client, 'billing')).toEqual(['rejected'])
}

async function expectUsers(mesh: TestMesh): Promise<void> {
  const ada = await mesh.clientOf(undefined, { user: 'ada', password: 'a long password', logger: false })
  await ada.queue('late').send('allowed')
  const shop = await mesh.clientOf(undefined, { token: 'the-token-of-the-shop', logger: false })
  await shop.publish('orders.new', 'allowed')
  for (const client of [ada, shop])
    await expect(client.publish('other', 1)).rejects.toMatchObject({ code: 'Forbidden' })
}

/** The move continues, and loses, repeats and reorders nothing. */
async function expectMove(client: Client): Promise<void> {
  const arrived = async () => (await client.queue('to').stats({ consistent: true })).ready
  const before = await arrived()
  await eventually(async () => (await arrived()) > before, { what: 'the move goes on' })
  const rest = await take(client, 'from')
  expect([...(await take(client, 'to')), ...rest]).toEqual(Array.from({ length: MOVED }, (_, i) => i))
}

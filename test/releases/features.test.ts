/**
 * Opens what a release wrote with all of its features in use (write-features.js): the directories of its three nodes,
 * its backups, and a backup that this build makes of one directory. Each cluster is upgraded and restarted, too. Data
 * that is older than the previous release's must get that release's machine version before it is served.
 */
import { createReadStream, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { createGunzip } from 'node:zlib'
import { describe, expect, test } from 'vitest'
import { type Client, runLink } from '../../client/index.ts'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { backupNode, repairNode, restoreNode } from '../../node/index.ts'
import { MACHINE_VERSION, MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { testFolder } from '../bucket/real-nodes.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { packMeshmq } from '../proof/packed.ts'
import { NodeProcess } from '../proof/process-cluster.ts'
import { requestUpgrade } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { hasAllRuns } from '../support/property.ts'
import { loadObjects } from './objects.ts'
import { ACCESS_KEY_SECRET, patientAdapterOptions, SECRET, TOKEN } from './protocol-clients.ts'
import { expectProtocolsContinue } from './protocol-rules.ts'
import { type Issued, readProtocolState } from './protocol-state.ts'
import { unpack } from './released.ts'
import { newestOrAll, type Release, releasesFrom } from './releases.ts'
import { expectVersion6Continues, type Version6Report, waitForUploads } from './version-6-rules.ts'
import { CLERK, readVersion6State } from './version-6-state.ts'
import { expectVersion7Continues, readVersion7State } from './version-7-state.ts'
import { expectVersion9Continues, readVersion9State } from './version-9-state.ts'
import {
  CUSTOMER,
  expectOutageCounted,
  expectVersion10Continues,
  readVersion10State,
  type Version10Report,
} from './version-10-state.ts'

/** What the release reported about its data. */
interface Report {
  readonly definitions: {
    readonly queues: readonly { readonly queue: string }[]
    readonly policies?: readonly object[]
    readonly streams?: readonly { readonly stream: string }[]
  }
  readonly messages: Readonly<Record<string, readonly { readonly id: string }[]>>
  /** From release 0.3.0 on. */
  readonly protocols?: { readonly issued: Issued; readonly state: object }
  /** From release 0.4.0 on. */
  readonly version6?: Version6Report
  /** From release 0.5.0 on. */
  readonly version7?: object
  /** From release 0.7.0 on. */
  readonly version9?: object
  /** From release 0.8.0 on. */
  readonly version10?: Version10Report
}

/** The data of a release, and the way in which a cluster got it. */
interface Opened {
  readonly folder: string
  readonly report: Report
  /** The contents of the bucket. */
  readonly objects: ReadonlyMap<string, Buffer>
  readonly isRestored: boolean
  /** The messages of the queue `late`. */
  readonly late: readonly string[]
  /** This member starts only after the others have served. */
  readonly gone?: string
}

const OPTIONS = { tokens: [TOKEN], accessKeySecret: ACCESS_KEY_SECRET, segmentBytes: 2 * 1024 * 1024 }
const MOVED = 600

const prepare = async (count: number) => closeAfterTest(await LoopbackMesh.prepare(OPTIONS, count))

function recordOf({ release }: Release): Pick<Opened, 'folder' | 'report' | 'objects'> {
  const folder = path.join(import.meta.dirname, release, 'features')
  const report = JSON.parse(readFileSync(path.join(folder, 'told.json'), 'utf8')) as Report
  return { folder, report, objects: report.version6 ? loadObjects(folder) : new Map() }
}

async function withDirectories(folder: string): Promise<LoopbackMesh> {
  const mesh = await prepare(3)
  for (const id of mesh.ids) unpack(path.join(folder, id), mesh.dataDir(id))
  return mesh
}

describe.each(newestOrAll(releasesFrom('0.2.0')))('all features of release $version', (release) => {
  const withBucket = recordOf(release)
  const { folder, report } = withBucket
  const refer = report.version6 !== undefined
  const restore = (mesh: LoopbackMesh, file: AsyncIterable<Uint8Array>) =>
    restoreNode({ file, id: 'n1', cluster: { n1: mesh.url('n1') }, dataDir: mesh.dataDir('n1') })
  const unzip = (name: string) => createReadStream(path.join(folder, name)).pipe(createGunzip())

  test('are in its data directories', async () => {
    const mesh = await withDirectories(folder)
    expect((await repairNode(mesh.dataDir('n1'))).findings).toEqual([])
    await check(mesh, { ...withBucket, isRestored: false, late: ['after the backup'] })
  })

  if (report.version10) {
    test('include a member that has joined, and that comes back at a new address', async () => {
      const mesh = await withDirectories(folder)
      const founders = { n1: mesh.url('n1'), n2: mesh.url('n2') }
      const joined = { cluster: undefined, join: [founders.n1], advertise: mesh.url('n3') }
      const optionsOf = (id: string) => ({ secret: SECRET, ...(id in founders ? { cluster: founders } : joined) })
      await Promise.all(mesh.ids.map((id) => mesh.startNode(id, optionsOf(id))))
      await mesh.ready()
      // Without a founder, only the vote of the joined member makes a majority.
      await mesh.stopNode('n2')
      const client = await mesh.client('n3', { token: TOKEN, logger: false })
      expect(await take(client, 'late')).toEqual(['after the backup'])
    })
  }

  test('are in its backup, which needs no object of the bucket', async () => {
    const mesh = await prepare(1)
    await restore(mesh, unzip('backup.gz'))
    await check(mesh, { ...withBucket, objects: new Map(), isRestored: true, late: [] })
    const client = await mesh.clientOf(undefined, { token: TOKEN })
    expect(await take(client, 'temporary')).toEqual(['held'])
  })

  if (refer) {
    test('are in its backup that refers to the bucket', async () => {
      const mesh = await prepare(1)
      await restore(mesh, unzip('referring-backup.gz'))
      await check(mesh, { ...withBucket, isRestored: true, late: [] })
    })
  }

  test('are in a backup of one of its directories', async () => {
    const mesh = await prepare(1)
    unpack(path.join(folder, 'n2'), mesh.dataDir('left'))
    await restore(mesh, backupNode(mesh.dataDir('left'), { refer }))
    await check(mesh, { ...withBucket, isRestored: true, late: ['after the backup'] })
  })
})

const older = releasesFrom('0.2.0').filter(({ machineVersion }) => machineVersion < MACHINE_VERSION_MIN)

// 0.4.0 is the first release with a bucket.
describe.each(older.filter(({ version }) => hasAllRuns || version === '0.4.0'))('the data of $version', (release) => {
  const opened = { ...recordOf(release), isRestored: false, late: ['after the backup'] }

  test('is served while one of three nodes is gone, which catches up later', async () => {
    await check(await withDirectories(opened.folder), { ...opened, gone: 'n3' })
  })

  test('survives a kill of all nodes while the leader raises its machine version', async () => {
    const mesh = await withDirectories(opened.folder)
    await packMeshmq()
    const cluster = Object.fromEntries(mesh.ids.map((id) => [id, mesh.url(id)]))
    const nodes = mesh.ids.map((id) => {
      const [dataDir, config] = [mesh.dataDir(id), `${mesh.dataDir(id)}.json`]
      writeFileSync(config, JSON.stringify({ ...OPTIONS, id, listen: new URL(mesh.url(id)).host, dataDir, cluster }))
      return new NodeProcess(id, mesh.url(id), config)
    })
    try {
      for (const node of nodes) node.start()
      const isRaising = () => nodes.some(({ output }) => output.includes('upgrading the machine version'))
      await eventually(isRaising, { pollMs: 1, withinMs: 120_000 })
    } finally {
      await Promise.all(nodes.map((node) => node.kill()))
    }
    await check(mesh, opened)
  }, 300_000)
})

/** Starts the object store and the cluster at the other end of the links. */
async function startSurroundings({ folder, objects }: Opened) {
  const store = closeAfterTest(await MemoryObjectStore.start())
  for (const [key, body] of objects) store.objects.set(key, { body, writtenAt: new Date(0) })
  const mesh = closeAfterTest(await LoopbackMesh.prepare({ segmentBytes: OPTIONS.segmentBytes }, 1))
  unpack(path.join(folder, 'remote'), mesh.dataDir('n1'))
  await (await mesh.startNode('n1')).ready()
  return { store, bucket: store.nodeOption(testFolder()), remote: await mesh.client('n1') }
}

async function check(mesh: LoopbackMesh, opened: Opened): Promise<void> {
  const { report, late, objects, isRestored } = opened
  const { protocols, version6, version7, version9, version10 } = report
  const provider = await IdentityProvider.start()
  const surroundings = version6 && (await startSurroundings(opened))
  const ports = () => mesh.node('n1').adapterPorts
  const clustersOf = (client: Client) => ({ client, ports: ports(), remote: surroundings!.remote, runLink })
  const start = async (ids = mesh.ids) => {
    const optionsOf = (id: string) => ({
      ...(protocols && id === 'n1' && patientAdapterOptions()),
      bucket: surroundings?.bucket,
      issuers: provider.issuers,
    })
    await Promise.all(ids.map((id) => mesh.startNode(id, optionsOf(id))))
    await mesh.ready()
    const client = await mesh.clientOf(undefined, { token: TOKEN, logger: false })
    await expectState(client, report)
    // A reader passes a lost object only after every member has said that it has no copy.
    if (mesh.runningUrls.length < mesh.ids.length) return client
    if (protocols) expect(await readProtocolState(client, ports(), protocols.issued)).toMatchObject(protocols.state)
    if (version6) expect(await readVersion6State(clustersOf(client), version6.issued)).toMatchObject(version6.state)
    if (version7) expect(await readVersion7State(ports())).toEqual(version7)
    if (version9) expect(await readVersion9State(client, ports())).toEqual(version9)
    if (version10) {
      expect(await readVersion10State(client)).toEqual(version10.state)
      await expectOutageCounted(client, ports(), isRestored)
    }
    return client
  }
  await (await start(mesh.ids.filter((id) => id !== opened.gone))).close()
  expect(mesh.node('n1').status().machine.version).toBe(MACHINE_VERSION_MIN)
  if (opened.gone) await (await start([opened.gone])).close()
  const claims = () => [...(surroundings?.store.objects.keys() ?? [])].filter((key) => key.includes('/claim.'))
  const statuses = () => mesh.ids.map((id) => mesh.node(id).status({ stateHash: true }))
  await eventually(async () => {
    const { leader } = statuses()[0]!
    if (leader !== undefined) await requestUpgrade(mesh.url(leader), { authorization: `Bearer ${TOKEN}` })
    return statuses().every(({ machine }) => machine.version === MACHINE_VERSION)
  })
  if (version6) {
    const newClaims = () => claims().filter((key) => !objects.has(key))
    if (!version7 || isRestored)
      await eventually(() => newClaims().length > 0, {
        what: "the cluster claims its folder without an operator's step",
      })
    // A restored cluster has a folder of its own.
    const isInOldFolder = (key: string) => key.startsWith(`prod/${version6.bucket.folder}/`)
    expect(newClaims().filter((key) => isInOldFolder(key) === isRestored)).toEqual([])
    // The upgrade may interrupt uploads. The node repeats them and deletes their objects, unless it is stopped first.
    const operator = await mesh.clientOf(undefined, { token: TOKEN, logger: false })
    await waitForUploads(operator, objects)
    await eventually(async () => (await operator.admin.checkBucket()).orphans === 0, { pollMs: 100 })
    await operator.close()
  }
  await Promise.all(mesh.ids.map((id) => mesh.stopNode(id)))
  const client = await start()
  expect(await take(client, 'late')).toEqual(late)
  await expectRules(client)
  await expectUsers(mesh)
  await expectMove(client)
  if (protocols) await expectProtocolsContinue(client, ports(), protocols.issued)
  if (version7) await expectVersion7Continues(client, ports(), late.length > 0)
  if (version9) {
    const ann = await mesh.clientOf(undefined, { token: provider.token(), logger: false })
    await expectVersion9Continues(ann, ports(), late.length > 0)
  }
  if (version10) {
    const customers = (sub: string) =>
      mesh.clientOf(undefined, { token: provider.token({ ...CUSTOMER, sub }), logger: false })
    await expectVersion10Continues(client, ports(), customers, version10.jobId)
  }
  if (version6 && surroundings) {
    const clerk = await mesh.clientOf(undefined, { ...CLERK, logger: false })
    const { store } = surroundings
    await expectVersion6Continues({
      ...version6,
      ...clustersOf(client),
      clerk,
      store,
      objectsBefore: objects,
      isRestored,
    })
  }
  await eventually(() => new Set(statuses().map(({ stateHash }) => stateHash)).size === 1, { what: 'the states agree' })
}

/** Checks the state without changing it. */
async function expectState(client: Client, { definitions, messages, version10 }: Report): Promise<void> {
  // The auto-delete queue goes when the session of its former consumer ends.
  const lasting = <T extends { queue: string }>(queues: readonly T[] = []) =>
    queues.filter(({ queue }) => queue !== 'temporary')
  const found = await client.admin.exportDefinitions()
  // The upgrade to machine version 10 keeps dead letters, and restricts existing policies to what AMQP has created.
  const hasSafeDefaults = version10 === undefined
  expect({ ...found, queues: lasting(found.queues) }).toMatchObject({
    ...definitions,
    queues: lasting(definitions.queues).map((each) =>
      hasSafeDefaults && each.queue === 'meshmq.dead-letters' ? { ...each, settings: {} } : each,
    ),
    ...(hasSafeDefaults &&
      definitions.policies && { policies: definitions.policies.map((each) => ({ ...each, amqpOnly: true })) }),
    // Release 0.3.0 exported the default limits of Redis's store, which the upgrade to machine version 7 raises.
    ...(definitions.streams && {
      streams: definitions.streams.map((each) =>
        each.stream === 'meshmq.keys' ? { stream: each.stream, retention: 'latest' } : each,
      ),
    }),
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

async function expectUsers(mesh: LoopbackMesh): Promise<void> {
  const ada = await mesh.clientOf(undefined, { user: 'ada', password: 'a long password', logger: false })
  await ada.queue('late').send('allowed')
  const shop = await mesh.clientOf(undefined, { token: 'the-token-of-the-shop', logger: false })
  await shop.publish('orders.new', 'allowed', { requireQueue: false })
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

/**
 * Writes the directories of three nodes, their bucket and both kinds of backup, in which every feature has left its
 * state. The release script runs it in a checkout of the release. The result is the folder `features`, which
 * features.test.ts opens. Its `remote` is the only node of a second cluster, at the other end of the links.
 *
 * The third node has joined the two founders, and all have been down together once.
 * The checkpoints have an exchange and an idle queue that expires. Release 0.2.0 cannot read such a checkpoint itself.
 */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import amqp from 'amqplib'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { eventually } from '../support/eventually.ts'
import { IdentityProvider } from '../support/identity-provider.ts'
import { saveObjects } from './objects.ts'
import { ACCESS_KEY_SECRET, patientAdapterOptions, SECRET, TOKEN } from './protocol-clients.ts'
import { readProtocolState, writeProtocolState } from './protocol-state.ts'
import { readVersion6State, writeVersion6State } from './version-6-state.ts'
import { readVersion7State, runScripts, writeVersion7State } from './version-7-state.ts'
import { readVersion9State, writeLateVersion9State, writeVersion9State } from './version-9-state.ts'
import { CUSTOMER, readVersion10State, writeLateVersion10State, writeVersion10State } from './version-10-state.ts'
import { connect, end, pack, ready, runLink, startNode, target } from './writing.js'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
/** TTLs count the time in which a record lies unused. The longest one that is allowed is ten years. */
const LONG_TTL_MS = 3_600 * DAY_MS
const PORTS = { amqp: 7390, kafka: 7391, sqs: 7392, redis: 7393 }
/** A marker in the bodies of messages that compaction must remove. */
const NEIGHBOUR = 'a settled neighbour'
const ROUNDS_MAX = 60

const ids = ['n1', 'n2', 'n3']
const cluster = Object.fromEntries(ids.map((id, i) => [id, `ws://127.0.0.1:${7397 + i}`]))
const folder = path.join(target, 'features')
const scratch = mkdtempSync(path.join(os.tmpdir(), 'meshmq-release-'))
const store = await MemoryObjectStore.start()
const remoteCluster = { n1: 'ws://127.0.0.1:7396' }
mkdirSync(path.join(scratch, 'remote'))
const remoteNode = startNode(path.join(scratch, 'remote'), 'n1', remoteCluster)
const provider = await IdentityProvider.listen()
const founders = { n1: cluster.n1, n2: cluster.n2 }
const startMember = (id) =>
  startNode(scratch, id, cluster, {
    ...(id in founders
      ? { cluster: founders }
      : { cluster: undefined, join: [cluster.n1], advertise: cluster[id], voter: true }),
    secret: SECRET,
    issuers: provider.issuers,
    tokens: [TOKEN],
    trailingLogBytesMax: 1024 * 1024,
    accessKeySecret: ACCESS_KEY_SECRET,
    bucket: store.nodeOption(scratch),
    ...(id === 'n1' && patientAdapterOptions(PORTS)),
  })
let nodes = ids.map(startMember)
try {
  await Promise.all([cluster, remoteCluster].map(ready))
  const client = await connect({ servers: Object.values(cluster), token: TOKEN, logger: false })
  const customers = (sub) =>
    connect({ servers: cluster.n1, token: provider.token({ ...CUSTOMER, sub }), logger: false })
  const hasThreeVoters = async () =>
    (await client.admin.cluster()).members.filter(({ role }) => role === 'voter').length === 3
  await eventually(hasThreeVoters, { withinMs: 120_000, pollMs: 200 })
  await outlastOutage(client)
  await cutEntries(client)
  await declareOverAmqp()
  await fill(client)
  const issued = await writeProtocolState(client, PORTS)
  const remote = await connect({ servers: remoteCluster.n1, logger: false })
  const clusters = { client, ports: PORTS, remote, runLink }
  const issuedInVersion6 = await writeVersion6State(clusters, store)
  await writeVersion7State(client, PORTS)
  await writeVersion9State(client, PORTS)
  const jobId = await writeVersion10State(client, PORTS, customers)
  await leaveWorkUnderWay(client)
  rmSync(folder, { recursive: true, force: true })
  const told = {
    ...(await tell(client)),
    protocols: { issued, state: await readProtocolState(client, PORTS, issued) },
    version6: {
      issued: issuedInVersion6,
      state: await readVersion6State(clusters, issuedInVersion6),
      bucket: { ...(await client.admin.bucketStatus()), members: undefined },
    },
    version7: await readVersion7State(PORTS),
    version9: await readVersion9State(client, PORTS),
    version10: { jobId, state: await readVersion10State(client) },
  }
  const referringBackup = await backupAt(cluster.n1, { refer: true })
  // A backup makes a checkpoint on its node.
  let backup
  for (const url of Object.values(cluster)) backup = await backupAt(url)
  await runScripts(PORTS)
  await writeLateVersion9State(client, PORTS)
  await writeLateVersion10State(client, PORTS)
  await client.queue('late').send('after the backup')
  await Promise.all([...nodes, remoteNode].map((node) => end(node, 'SIGKILL')))
  for (const each of [client, remote]) void each.close()
  for (const id of ids) pack(path.join(scratch, id), path.join(folder, id))
  writeFileSync(path.join(folder, 'backup.gz'), gzipSync(backup, { level: 9 }))
  writeFileSync(path.join(folder, 'referring-backup.gz'), gzipSync(referringBackup, { level: 9 }))
  pack(path.join(scratch, 'remote/n1'), path.join(folder, 'remote'))
  saveObjects(store, folder)
  writeFileSync(path.join(folder, 'told.json'), `${JSON.stringify(told, undefined, 2)}\n`)
} finally {
  for (const node of [...nodes, remoteNode]) node.kill('SIGKILL')
  await Promise.all([store.close(), provider.close()])
  rmSync(scratch, { recursive: true, force: true })
}

/** Afterwards the state has a downtime, which all later TTLs are stored against. */
async function outlastOutage(client) {
  const brief = client.queue('brief')
  await brief.declare()
  await brief.send('expires in the outage', { ttlMs: 5_000 })
  await Promise.all(nodes.map((node) => end(node, 'SIGKILL')))
  await setTimeout(5_000)
  nodes = ids.map(startMember)
  await ready(cluster)
  await eventually(async () => (await brief.stats({ consistent: true })).ready === 0)
}

/** One message waits, and the others of its entry are settled. More traffic makes the nodes compact their logs. */
async function cutEntries(client) {
  const [kept, passing] = [client.queue('kept'), client.queue('passing')]
  for (const queue of [kept, passing]) await queue.declare()
  const neighbour = () => passing.send(NEIGHBOUR.padEnd(20_000))
  await Promise.all([neighbour(), kept.send('between settled messages'), neighbour()])
  const hasNeighbours = (id) => {
    const wal = path.join(scratch, id, 'wal')
    // A spare file keeps its old bytes until it is reused.
    const segments = readdirSync(wal).filter((name) => name.endsWith('.wal'))
    return segments.some((name) => readOrEmpty(path.join(wal, name)).includes(NEIGHBOUR))
  }
  for (let round = 0; ids.some(hasNeighbours); round++) {
    if (round === ROUNDS_MAX) throw new Error('no compaction has cut the entry')
    await passing.send(new Uint8Array(500_000))
    await passing.purge()
    await setTimeout(500)
  }
}

/** A compaction may remove the file. */
function readOrEmpty(file) {
  try {
    return readFileSync(file)
  } catch {
    return Buffer.alloc(0)
  }
}

async function declareOverAmqp() {
  const connection = await amqp.connect(`amqp://any:${TOKEN}@127.0.0.1:${PORTS.amqp}`)
  const channel = await connection.createConfirmChannel()
  await channel.assertExchange('unrouted', 'fanout')
  await channel.assertExchange('events', 'topic', { alternateExchange: 'unrouted' })
  await channel.assertExchange('documents', 'headers')
  await channel.bindExchange('documents', 'events', 'document.#')
  await channel.assertQueue('mail', { expires: DAY_MS, deadLetterExchange: 'unrouted', maxLength: 100 })
  await channel.bindQueue('mail', 'events', 'mail.*')
  await channel.assertQueue('prints')
  await channel.bindQueue('prints', 'documents', '', { format: 'pdf' })
  channel.publish('events', 'mail.sent', Buffer.from('hello'), { contentType: 'text/plain', headers: { tries: 2 } })
  await channel.waitForConfirms()
  await connection.close()
}

async function fill(client) {
  const declare = async (name, settings) => {
    await client.queue(name).declare(settings)
    return client.queue(name)
  }
  await declare('late')
  const ranked = await declare('ranked', { maxPriority: 9 })
  for (const priority of [1, 9, 5]) await ranked.send(`priority ${priority}`, { priority })
  const keyed = await declare('keyed', { perKey: { concurrency: 1, rate: { count: 100, perMs: 1_000 } } })
  for (const body of ['a1', 'a2', 'b1']) await keyed.send(body, { key: body[0] })
  const timed = await declare('timed', { ttlMs: LONG_TTL_MS })
  await timed.send('lives for years', { headers: { at: new Date(0) }, correlationId: 'c' })
  await timed.send('comes in a day', { delayMs: DAY_MS })
  const scheduled = await declare('scheduled')
  await scheduled.send('comes at its time', { deliverAt: Date.now() + 300 * DAY_MS })
  const once = await declare('once')
  await once.send('paid', { dedupId: 'payment-1', dedupMs: 7 * DAY_MS })
  const full = await declare('full', { maxLength: 1, maxBytes: 1_000, overflow: 'reject', singleActive: true })
  await full.send('the only one')
  const paused = await declare('paused', { rate: { count: 5, perMs: 1_000 } })
  await paused.send('waits')
  await paused.pause()

  await declare('failed')
  const billing = await declare('billing', {
    maxAttempts: 5,
    deadLetter: 'failed',
    retry: { initialMs: HOUR_MS, maxMs: DAY_MS },
  })
  await billing.bind('orders.#')
  for (const body of ['rejected', 'retried']) await client.publish('orders.paid', body)
  const [rejected, retried] = await billing.receive({ max: 2 })
  await rejected.reject({ error: 'no address' })
  await retried.nack({ delayMs: HOUR_MS })
  await client.admin.setQueues('billing', { maxAttempts: 9 })
  await client.admin.setQueues('reports.#', { visibilityTimeoutMs: 600_000 })
  await client.admin.setLimit('redisScriptUnits', 500_000_000)

  await client.admin.setUser('ada', { password: 'a long password', rights: { queues: ['late'] } })
  await client.admin.setUser('shop', { tokens: { main: 'the-token-of-the-shop' }, rights: { publish: ['orders.#'] } })
}

/** A move that takes ten minutes, and a consumer that holds the message of an auto-delete queue. */
async function leaveWorkUnderWay(client) {
  const [from, to, temporary] = ['from', 'to', 'temporary'].map((name) => client.queue(name))
  for (const queue of [from, to]) await queue.declare()
  await Promise.all(Array.from({ length: 600 }, (_, i) => from.send(i)))
  from.move({ to: 'to', perSecond: 1 }).catch(() => {})
  while ((await to.stats()).ready === 0) await setTimeout(100)
  await temporary.declare({ durable: false })
  await temporary.send('held')
  await new Promise((resolve) => void temporary.consume(() => new Promise(() => resolve())))
}

async function tell(client) {
  const definitions = await client.admin.exportDefinitions()
  const messages = {}
  for (const queue of ['kept', 'mail', 'ranked', 'keyed', 'timed', 'once', 'full', 'paused', 'failed', 'billing']) {
    messages[queue] = await client.queue(queue).peek({ max: 9 })
  }
  return { definitions, messages }
}

async function backupAt(url, options) {
  const client = await connect({ servers: url, token: TOKEN })
  const parts = []
  for await (const part of client.admin.backup(options)) parts.push(part)
  await client.close()
  return Buffer.concat(parts)
}

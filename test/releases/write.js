/**
 * Writes data directories for later builds to open. The release script runs it in a checkout of the release. The result
 * is the folders `sole` and `three`, with one compressed file for each file of a node.
 *
 * The directories have everything that the first release supported: queues of each kind, bindings, messages that are
 * ready, delayed, in flight or requeued, a checkpoint with a log after it, and a torn last write.
 */
import { closeSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { connect, end, pack, ready, startNode, target } from './writing.js'

const DAY_MS = 24 * 60 * 60 * 1000
/** Number of bytes that are missing from the last write. */
const TORN_BYTES = 24

await writeRelease('sole', ['n1'], 7391)
await writeRelease('three', ['n1', 'n2', 'n3'], 7394)

async function writeRelease(kind, ids, firstPort) {
  rmSync(path.join(target, kind), { recursive: true, force: true })
  const scratch = mkdtempSync(path.join(os.tmpdir(), 'meshmq-release-'))
  const cluster = Object.fromEntries(ids.map((id, i) => [id, `ws://127.0.0.1:${firstPort + i}`]))
  const start = (id) => startNode(scratch, id, cluster)
  try {
    let nodes = ids.map(start)
    await ready(cluster)
    await fill(Object.values(cluster))
    // The restart between the two halves makes a checkpoint, so the log begins after it.
    for (const node of nodes) await end(node, 'SIGTERM')
    nodes = ids.map(start)
    await ready(cluster)
    const told = await leaveInTheMidst(Object.values(cluster), nodes)
    tearLastWrite(path.join(scratch, ids[0]))
    for (const id of ids) pack(path.join(scratch, id), path.join(target, kind, id))
    writeFileSync(path.join(target, kind, 'told.json'), `${JSON.stringify(told, undefined, 2)}\n`)
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}

/** These are in the checkpoint later. */
async function fill(servers) {
  const client = await connect({ servers, name: 'first' })
  for (const queue of ['orders', 'audit', 'jobs']) await client.queue(queue).declare()
  await client.queue('orders').bind('orders.*')
  await client.queue('audit').bind('#')
  await client.queue('jobs').bind('jobs.#')
  for (let i = 0; i < 40; i++) {
    await client.publish(
      'orders.created',
      { order: i, note: 'n'.repeat(100) },
      { headers: { region: 'eu' }, correlationId: `c${i}` },
    )
  }
  for (let i = 0; i < 10; i++) await client.publish('jobs.mail', `job ${i}`)
  for (const message of await client.queue('orders').receive({ max: 30 })) await message.ack()
  const [back, later] = await client.queue('jobs').receive({ max: 2 })
  await back.nack()
  await later.nack({ delayMs: DAY_MS })
  await client.close()
}

/** Kills all processes while messages are in flight, so that the log ends without a graceful shutdown. */
async function leaveInTheMidst(servers, nodes) {
  const client = await connect({ servers, name: 'second' })
  await client.queue('temporary').declare({ durable: false })
  await client.queue('own').declare({ exclusive: true })
  await client.respond('price.*', () => 1)
  const [, rejected] = await client.queue('orders').receive({ max: 2, visibilityTimeoutMs: DAY_MS })
  await rejected.reject()
  const ids = []
  for (let i = 100; i < 110; i++) ids.push((await client.publish('orders.paid', { order: i })).id)
  const queues = {}
  for (const queue of ['orders', 'audit', 'jobs']) {
    const { ready, unsettled, delayed, bindings } = await client.queue(queue).stats({ consistent: true })
    queues[queue] = { ready, unsettled, delayed, bindings }
  }
  // This write is torn later, so no test may rely on its confirmation.
  await client.publish('orders.torn', { order: 'torn' })
  const ends = nodes.map((node) => end(node, 'SIGKILL'))
  await Promise.all(ends)
  void client.close()
  return { queues, published: ids }
}

/** Simulates a power failure while the last batch was written: the end of the batch never reached the disk. */
function tearLastWrite(folder) {
  const segments = readdirSync(path.join(folder, 'wal')).sort().reverse()
  for (const segment of segments) {
    const file = path.join(folder, 'wal', segment)
    const end = readFileSync(file).findLastIndex((byte) => byte !== 0) + 1
    if (end === 0) continue
    const descriptor = openSync(file, 'r+')
    writeSync(descriptor, Buffer.alloc(TORN_BYTES), 0, TORN_BYTES, end - TORN_BYTES)
    closeSync(descriptor)
    return
  }
  throw new Error(`the log in ${folder} is empty`)
}

/** Reads whole streams with the SDK, Kafka, Redis and their groups, and compares what arrives with the ledger. */
import type { StreamGap } from '../../../client/index.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { Violation } from '../../simulation/violation.ts'
import { succeeded } from '../protocols/connections.ts'
import { idOf } from './ledger.ts'
import { publish } from './publishers.ts'
import { READABLE } from './simulation.ts'
import type { Site } from './site.ts'
import { ORDERS, TABLE, type World } from './world.ts'

const LOST_PAGES = /^REFUSED the offsets (\d+) to (\d+) are damaged on all nodes$/

/** Reads all of a stream or its new messages with the SDK, and enters them in the ledger. Resolves with their offsets. */
export async function read(world: World, site: Site, name: string, what: 'all' | 'new'): Promise<number[]> {
  const ledger = site.ledgers.get(name)!
  const [where, start] = [`${name} of ${site.name}`, what === 'all' ? 0 : ledger.readEnd]
  const found = new Map<number, number>()
  const onGap = ({ offset, count }: StreamGap) => {
    for (let at = offset; at < offset + count; at++) {
      if (!ledger.mayLack(at)) throw new Violation(READABLE, `${where} has a gap at offset ${at}`)
      ledger.gaps.add(at)
    }
  }
  await world.until(READABLE, async () => {
    const required = [...ledger.known].filter(([offset]) => offset >= start && !ledger.mayLack(offset))
    const options = { from: start > ledger.first ? { offset: start } : ('first' as const), follow: false, onGap }
    for await (const { offset, body } of site.client.stream(name).read(options)) {
      found.set(offset, idOf(body))
      ledger.see(offset, found.get(offset)!)
      ledger.readEnd = Math.max(ledger.readEnd, offset + 1)
    }
    // Compaction keeps only the last copy of a message that a reset has repeated.
    const elsewhere = new Set(name === TABLE ? found.values() : [])
    const missing = required.filter(([offset, id]) => !found.has(offset) && !elsewhere.has(id))
    return missing.length > 0 && `${where} lacks the offsets ${missing.map(([offset]) => offset)}`
  })
  world.counts.read += found.size
  return [...found.keys()]
}

type RedisEntry = [id: string, fields: [name: string, value: string]]
/** Returns the step that a reader repeats. A step may fail, and the next one continues. */
type Reader = (world: World, site: Site, receive: (body: unknown) => void) => () => Promise<unknown>

export const readers = {
  kafkaReads(_, site, receive) {
    const { kafka } = site.adapters()
    const ledger = site.ledgers.get(ORDERS)!
    let offset = ledger.first
    return async () => {
      const options = { isolationLevel: 1, maxWaitMs: 300 }
      const response = await kafka.use((client) => client.fetch(ORDERS, offset, options))
      const lost = response.errorCode === Code.corruptMessage && ledger.lostPagesAt(offset)
      // The operator moves the consumer past lost pages.
      const { records, next } = lost ? { records: [], next: lost.next } : succeeded(response)
      for (const { value } of records) receive(value)
      offset = next ?? offset
    }
  },
  redisReads(_, site, receive) {
    const { redis } = site.adapters()
    let start = '-'
    return async () => {
      const range = ['XRANGE', ORDERS, start, '+', 'COUNT', 30]
      for (const [id, fields] of await redis.use((client) => client.call<RedisEntry[]>(...range))) {
        receive(fields[1])
        start = `(${id}`
      }
    }
  },
  redisGroupReads: (world, site, receive) => redisGroup(world, site, receive, false),
  groupReads(world, site, receive) {
    const group = site.client.stream(ORDERS).group(`group-${world.counts.groupReads}`)
    let isDeclared = false
    return async () => {
      if (!isDeclared) await group.declare()
      isDeclared = true
      for (const message of await group.receive({ max: 50, waitMs: 300 })) {
        receive(message.body)
        message.ack()
      }
    }
  },
} satisfies Record<string, Reader>

/** With NOACK, an entry is lost if its reply is. Otherwise the reader takes its pending entries after a failure. */
export function redisGroup(world: World, site: Site, receive: (body: unknown) => void, noAck: boolean) {
  const { redis } = site.adapters()
  const group = `redis-${Math.floor(world.now)}`
  let from = '0'
  return () =>
    redis.use(async (client) => {
      const id = from
      from = '0'
      if (id === '0') await client.call('XGROUP', 'CREATE', ORDERS, group, 0).catch(() => {})
      const options = [...(noAck ? ['NOACK'] : []), 'COUNT', noAck ? 7 : 30, 'STREAMS', ORDERS, noAck ? '>' : id]
      const reply = await client.call<[string, RedisEntry[]][] | null>('XREADGROUP', 'GROUP', group, 'c', ...options)
      const entries = reply?.[0]?.[1] ?? []
      for (const [, fields] of entries) if (fields !== null) receive(fields[1])
      if (!noAck && entries.length > 0) await client.call('XACK', ORDERS, group, ...entries.map(([each]) => each))
      if (id === '>' || entries.length === 0) from = '>'
    })
}

/** Runs a reader of `ORDERS` until it has got all that the ledger requires, or Redis's error for lost pages. */
export async function readWith(world: World, site: Site, name: string, reader: Reader): Promise<void> {
  const ledger = site.ledgers.get(ORDERS)!
  const missing = new Set(ledger.required())
  const next = reader(world, site, (body) => missing.delete(idOf(body)))
  const step = () =>
    next().catch((error: Error) => {
      const [, first, last] = LOST_PAGES.exec(error.message) ?? []
      const lost = ledger.lostPagesAt(Number(first))
      if (lost === undefined || Number(last) >= lost.next) throw error
      missing.clear()
    })
  await world.until(READABLE, async () => {
    for (let before = Number.POSITIVE_INFINITY; missing.size > 0 && missing.size < before; await step())
      before = missing.size
    return missing.size > 0 && `${name} at ${site.name} do not get the messages ${[...missing]}`
  })
}

/** A group of Redis reads with NOACK from cold caches while the store fails again and again. */
export async function readDuringOutages(world: World): Promise<void> {
  const { production, noise, stores } = world
  await world.traffic
  await production.restart()
  world.note('readsDuringOutages')
  await world.calmly(production, async () => {
    const end = stores.inject(({ method }) => method === 'get' && noise.chance(0.3) && 'down')
    await readWith(world, production, 'reads with NOACK', (...given) => redisGroup(...given, true))
    end()
  })
}

/** One reader for each object starts at the same time, at a node with an empty cache. */
export async function readAtOnce(world: World): Promise<void> {
  const { production } = world
  await publish(world, production, 30)
  await production.restart()
  const [node, ledger] = [world.random.pick(production.nodes), production.ledgers.get(ORDERS)!]
  await world.calmly(production, async () => {
    const offsets = (await production.offloaded()).map(({ first }) => first).filter((each) => !ledger.mayLack(each))
    const clients = await Promise.all(offsets.map(() => production.connect(production.process(), [node])))
    const readOne = async (offset: number, i: number) => {
      const from = { offset }
      for await (const { body } of clients[i]!.stream(ORDERS).read({ from, follow: false, onGap() {} }))
        return idOf(body)
      return undefined
    }
    world.note('parallelReads', `${offsets.length} at ${node.id}`)
    const result = await world.attempt(() => Promise.all(offsets.map(readOne)))
    if (result instanceof Error) throw new Violation('readers of old messages make progress', result.message)
    await Promise.all(clients.map((client) => client.close()))
  })
}

/** `redis`: commands as the processes of a web application send them, mostly one at a time on each of many connections. */
import type { BenchOptions } from '../options.ts'
import { type Load, measurePhase, type Phase, type ProtocolWorkload } from '../protocols/rounds.ts'
import { type Server, startPeer } from '../protocols/servers.ts'
import { Latencies } from '../stats/figures.ts'
import { SLICE_SECONDS } from '../workloads/slices.ts'
import { RedisConnection } from './connection.ts'

const CONNECTIONS = 50
const TRANSACTIONS = 100
/** The number of keys that SET rotates through, and of the fields of the shared hash. */
const NAMES = 1_000
/** The cost of writing a field should not depend on the size of its hash. */
const HASH_FIELDS = [100, 100_000]
const FIELDS_PER_FILL = 1_000

interface Command {
  readonly name: string
  /** Runs once before a round. */
  readonly prepare?: (connection: RedisConnection, key: string) => Promise<unknown>
  /** The command with the number `i` in its round. `key` is new in each round. */
  readonly args: (key: string, i: number) => string[]
  /** If set, each command is wrapped in a transaction, and this many are sent at a time. */
  readonly transactions?: number
  /** A command, and the reply that it must have after a round of `count` commands. */
  readonly check: (key: string, count: number) => [args: string[], reply: string | number]
}

function writesOf(size: number): Command[] {
  const value = 'x'.repeat(size)
  return [
    {
      name: `SET, ${size} B`,
      args: (key, i) => ['SET', `key${i % NAMES}`, key.padEnd(size, 'x')],
      check: (key) => [['GET', 'key0'], key.padEnd(size, 'x')],
    },
    {
      name: `XADD, ${size} B`,
      args: (key) => ['XADD', key, '*', 'body', value],
      check: (key, count) => [['XLEN', key], count],
    },
    {
      name: `shared HSET, ${size} B`,
      args: (key, i) => ['HSET', key, `field${i % NAMES}`, value],
      check: (key, count) => [['HGET', key, `field${(count - 1) % NAMES}`], value],
    },
  ]
}

/** Overwrites the fields of a hash, which is filled only in the first round. */
function overwriteOf(fields: number, size: number): Command {
  const hash = `hash-${fields}-${size}`
  return {
    name: `HSET in ${fields} fields, ${size} B`,
    async prepare(connection) {
      for (let first = Number(await connection.call(['HLEN', hash])); first < fields; first += FIELDS_PER_FILL) {
        const pairs = Array.from({ length: Math.min(fields, FIELDS_PER_FILL) }, (_, i) => [
          `field${first + i}`,
          'x'.repeat(size),
        ])
        await connection.call(['HSET', hash, ...pairs.flat()])
      }
    },
    args: (key, i) => ['HSET', hash, `field${i % fields}`, key.padEnd(size, 'x')],
    check: (key, count) => [['HGET', hash, `field${(count - 1) % fields}`], key.padEnd(size, 'x')],
  }
}

const increment: Command = {
  name: 'shared INCR',
  args: (key) => ['INCR', key],
  check: (key, count) => [['GET', key], count],
}

const transactions: Command = {
  ...increment,
  name: `${TRANSACTIONS} transactions in flight`,
  transactions: TRANSACTIONS,
}

function readOf(size: number): Command {
  const value = 'x'.repeat(size)
  return {
    name: `GET, ${size} B`,
    prepare: (connection, key) => connection.call(['SET', key, value]),
    args: (key) => ['GET', key],
    check: (key) => [['GET', key], value],
  }
}

/** Where the connections of a load go. */
interface Placement {
  readonly name: string
  readonly connections: number
  readonly nodes: (addresses: readonly string[]) => readonly string[]
}

const oneNode: Placement = { name: 'one node', connections: CONNECTIONS, nodes: (all) => all.slice(0, 1) }
const threeNodes: Placement = { name: 'three nodes', connections: CONNECTIONS, nodes: (all) => all }
const oneConnection: Placement = { ...oneNode, name: 'one connection', connections: 1 }
/** Redis lists only its primary, since a read at a replica may miss a confirmed write. */
const atFollower = [1, CONNECTIONS].map(
  (connections): Placement => ({
    name: `${connections === 1 ? 'one connection' : `${connections} connections`} at a follower`,
    connections,
    nodes: (all) => [all[1] ?? all[0]!],
  }),
)

const emptyPolls: Command[] = [
  { name: 'empty RPOP', args: (key) => ['RPOP', key], check: (key) => [['RPOP', key], -1] },
  {
    name: 'empty XREADGROUP',
    prepare: (connection, key) => connection.call(['XGROUP', 'CREATE', key, 'group', '0', 'MKSTREAM']),
    args: (key) => ['XREADGROUP', 'GROUP', 'group', 'consumer', 'STREAMS', key, '>'],
    check: (key) => [['XLEN', key], 0],
  },
]

export function redisWorkload({ sizes }: BenchOptions): ProtocolWorkload {
  const loadOf = (command: Command, placement: Placement): Load => ({
    name: `${command.name}, ${placement.name}`,
    round: async (server, id) => ({ '': await runRound(server, placement, command, id) }),
  })
  const writes = [...sizes.flatMap(writesOf), increment].flatMap((command) => [
    loadOf(command, oneNode),
    loadOf(command, threeNodes),
  ])
  const reads = atFollower.map((placement) => loadOf(readOf(sizes[0]!), placement))
  // The hashes stay in memory, so their loads come last.
  const others = [...emptyPolls, ...HASH_FIELDS.map((fields) => overwriteOf(fields, sizes[0]!))]
  const loads = [...writes, loadOf(transactions, oneConnection), ...reads, ...others.map((it) => loadOf(it, oneNode))]
  return { protocol: 'redis', startPeer, loads }
}

async function runRound(server: Server, placement: Placement, command: Command, key: string): Promise<Phase> {
  const addresses = placement.nodes(server.addresses)
  const first = await RedisConnection.open(addresses[0]!)
  const connections = [first]
  try {
    await command.prepare?.(first, key)
    for (let i = 1; i < placement.connections; i++)
      connections.push(await RedisConnection.open(addresses[i % addresses.length]!))
    // A server may set up a connection only with its first command, which is therefore not measured.
    await Promise.all(connections.map((connection) => connection.call(['EXISTS', key])))
    const phase = await measurePhase(server, async () => {
      const startMs = performance.now()
      const latencies = new Latencies()
      let count = 0
      const transaction = () => [['MULTI'], command.args(key, count++), ['EXEC']]
      const send = (connection: RedisConnection) =>
        command.transactions === undefined
          ? connection.call(command.args(key, count++))
          : connection.pipeline(Array.from({ length: command.transactions }, transaction).flat())
      const loops = connections.map(async (connection) => {
        for (let sinceMs = performance.now(); sinceMs < startMs + SLICE_SECONDS * 1000;) {
          await send(connection)
          const nowMs = performance.now()
          latencies.add(nowMs - sinceMs)
          sinceMs = nowMs
        }
      })
      await Promise.all(loops)
      const seconds = (performance.now() - startMs) / 1000
      return { count, seconds, totals: { 'p50 ms': latencies.summary().p50Ms * count } }
    })
    const [args, expected] = command.check(key, phase.count)
    const reply = await first.call(args)
    if (reply !== `${expected}`) throw new Error(`after ${command.name}, ${args[0]} is ${reply} and not ${expected}`)
    await first.call(['DEL', key])
    return phase
  } finally {
    for (const connection of connections) connection.close()
  }
}

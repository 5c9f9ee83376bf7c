import { afterAll, beforeAll, expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { useCluster } from '../../adapters/redis/cluster.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { freePorts } from '../../support/place.ts'
import { Random } from '../../support/random.ts'
import { seeds } from '../seeds.ts'
import { Draw, STREAMS } from './draw.ts'
import { hasTimes, ResidentDraw } from './draw-resident.ts'
import type { Command, Value } from './resp.ts'
import { startRedis } from './server.ts'
import { Side } from './side.ts'

const BATCHES = 100
/** Scripts soon make all keys resident, so each round takes new ones. */
const [ROUNDS, BATCHES_PER_ROUND, TRANSACTION_BATCHES_PER_ROUND] = [3, 15, 5]

const mesh = useCluster()
let port: number
let stopRedis: () => Promise<void>

beforeAll(async () => {
  port = (await freePorts(1))[0]!
  stopRedis = await startRedis(port)
})

afterAll(() => stopRedis?.())

/** Redis can compute the score -0, which is 0 in meshmq. meshmq's errors replace a byte that is not UTF-8. */
function show(value: unknown): string {
  return JSON.stringify(value)
    ?.replace(/p{20,}/g, 'p…')
    .replaceAll('\xef\xbf\xbd', '\xff')
    .replace(/("[$,])-0"/g, (_, mark) => `${mark}0"`)
}

/** meshmq checks the arguments first, while Redis looks for the key first in some commands. */
function isRefusedEarlier(expected: Value | undefined, found: Value | undefined): boolean {
  return /^-ERR /.test(`${found}`) && /^(-|(:0|_|\$-1)$)/.test(`${expected}`)
}

/** Redis rounds a large sum of INCRBYFLOAT, and meshmq does not. The key's value differs from then on. */
class RoundedSum extends Error {}

const rounded = (value: Value | undefined) =>
  show(value)?.replace(/(?<="\$)-?\d{18,}(\.\d+)?(?=")/g, (text) => `${Number(text)}`)

/** Connects to both servers. `both` and `run` fail at the first reply that differs. */
async function compare(seed: number, database: number) {
  const version = seed % 2 === 0 ? 2 : 3
  const ports = [port, mesh().node('n1').adapterPorts.redis!]
  const sides = await Promise.all(ports.map(async (each) => closeAfterTest(await Side.open(each, version, database))))
  const log = [`Replay: MESHMQ_SEEDS=${seed} npm run test:with -- redis`]
  const both = async (commands: readonly Command[], send: (side: Side) => Promise<Value[]>, spoiled?: Set<Command>) => {
    const [expected, found] = (await Promise.all(sides.map(send))) as [Value[], Value[]]
    for (let i = 0; i < Math.max(expected.length, found.length); i++) {
      log.push(`${show(commands[i] ?? [])} -> ${show(expected[i])}`)
      if (spoiled?.has(commands[i]!) && isRefusedEarlier(expected[i], found[i])) continue
      if (show(found[i]) === show(expected[i])) continue
      if (show(commands).includes('BYFLOAT') && rounded(found[i]) === rounded(expected[i])) throw new RoundedSum()
      expect.fail(`${log.join('\n')}\nmeshmq: ${show(found[i])}`)
    }
  }
  const run = (commands: readonly Command[], spoiled?: Set<Command>) =>
    both(commands, (side) => side.run(commands), spoiled)
  return { sides, both, run }
}

it.for(seeds(300))('meshmq answers as Redis does, seed %i', async (seed) => {
  const [prefix, hasSegments] = [`seed${seed}-`, seed % 3 === 0]
  const { sides, both, run } = await compare(seed, hasSegments ? 0 : seed % 4)
  const random = new Random(seed)
  const draw = new Draw(random, prefix, sides[0]!.generatedIds, hasSegments ? limits.segmentBytesMin / 4 : 0)
  const streams = STREAMS.map((name) => prefix + name)
  // Redis creates the streams, since DEL, EXPIRE and SCAN spare those of the SDK.
  await run(streams.map((name) => ['XGROUP', 'CREATE', name, 'g', '0', 'MKSTREAM']))
  if (hasSegments) {
    const client = await mesh().client('n1')
    const settings = { retention: 'forever', segmentBytes: limits.segmentBytesMin } as const
    for (const name of streams) await client.stream(name).declare(settings)
  }
  for (let i = 0; i < BATCHES; i++) {
    await run(draw.batch(), draw.spoiled)
    if (random.chance(0.8)) continue
    const [subscription, options] = [draw.subscription(), draw.scan()]
    await both([subscription], (side) => side.subscribe([subscription]))
    await both([['SCAN', ...options]], (side) => side.scan(options))
  }
  await run([...streams.map((name) => ['XINFO', 'STREAM', name, 'FULL', 'COUNT', '0']), ['DEL', ...streams]])
})

it.for(seeds(300))('Groups answer as in Redis across a conversion, and in scripts, seed %i', async (seed) => {
  const prefix = `groups${seed}-`
  const { sides, run } = await compare(seed, 0)
  const random = new Random(seed)
  const draw = new Draw(random, prefix, sides[0]!.generatedIds, 0)
  const streams = STREAMS.map((name) => prefix + name)
  const describeAll = () => run(streams.map((name) => ['XINFO', 'STREAM', name, 'FULL', 'COUNT', '0']))
  await run(streams.map((name) => ['XGROUP', 'CREATE', name, 'g', '0', 'MKSTREAM']))
  const batchesOnDisk = random.below(BATCHES / 2)
  for (let i = 0; i < BATCHES; i++) {
    const commands = Array.from({ length: 1 + random.below(5) }, () => {
      const command = draw.streamCommand()
      const isScripted = i >= batchesOnDisk && random.chance(0.3) && !hasTimes(command) && !command.includes('BLOCK')
      return isScripted ? ['EVAL', 'return redis.pcall(unpack(ARGV))', '0', ...command] : command
    })
    await run(random.chance(0.15) ? [['MULTI'], ...commands, ['EXEC']] : commands)
    if (i % 10 === 0) await describeAll()
  }
  // A conversion fails a WATCH, so the remaining streams are converted first.
  await run(streams.map((name) => ['EVAL', "return #redis.call('XRANGE', KEYS[1], '-', '+')", '1', name]))
  for (let i = 0; i < BATCHES / 4; i++)
    await run([['WATCH', ...streams], draw.streamCommand(), ['MULTI'], ['PING'], ['EXEC']])
  await describeAll()
  await run([['DEL', ...streams]])
})

it.for(seeds(300))('Resident keys and scripts answer as in Redis, seed %i', async (seed) => {
  const { both, run } = await compare(seed, seed % 3)
  const random = new Random(seed)
  for (let round = 0; round < ROUNDS; round++) {
    const draw = new ResidentDraw(random, `resident${seed}-${round}-`)
    try {
      await run(draw.opening())
      for (let i = 0; i < BATCHES_PER_ROUND; i++) await run(draw.batch())
      const subscription = ['SUBSCRIBE', draw.channel]
      await both([subscription], (side) => side.subscribe([subscription]))
      for (let i = 0; i < TRANSACTION_BATCHES_PER_ROUND; i++) {
        await run(draw.transactions())
        await both([], (side) => side.messages())
      }
      await run(draw.contents())
    } catch (thrown) {
      if (!(thrown instanceof RoundedSum)) throw thrown
    }
  }
})

it.for(seeds(100))(
  'HyperLogLogs have the counts of Redis at every size, and each side reads the other, seed %i',
  async (seed) => {
    const { sides, run } = await compare(seed, 0)
    const random = new Random(seed)
    const keys = ['a', 'b', 'c'].map((name) => `hll${seed}-${name}`)
    const bytes = (length: number) => String.fromCharCode(...Array.from({ length }, () => random.below(256)))
    for (let i = 0; i < 30; i++) {
      const [key, other] = [random.pick(keys), random.pick(keys)]
      // The sparse encoding ends at about 1,700 elements.
      const elements = Array.from({ length: random.pick([1, 20, 300, 300, 3_000]) }, () => bytes(random.below(20)))
      const change = random.chance(0.8)
        ? ['PFADD', key, ...elements]
        : random.pick([
            ['PFMERGE', key, other],
            ['DEL', key],
          ])
      await run([change, change, ['PFCOUNT', key], ['PFCOUNT', key, other]])
      if (random.chance(0.7) || change[0] === 'DEL') continue
      const values = await Promise.all(sides.map(async (side) => `${(await side.run([['GET', key]]))[0]}`.slice(1)))
      expect(values[1]![4], 'the encoding').toBe(values[0]![4])
      await Promise.all(sides.map((side, k) => side.run([['SET', key, values[1 - k]!]])))
      await run([['PFCOUNT', key]])
    }
  },
)

it('Unusual and corrupt HyperLogLogs get the replies of Redis', async () => {
  const { run } = await compare(0, 0)
  const header = (encoding: number, count = '\0\0\0\0\0\0\0\x80') =>
    `HYLL${String.fromCharCode(encoding)}\0\0\0${count}`
  const runs = [
    '',
    '\x7f',
    '\x7f\xfe',
    '\x7f\xff\0',
    '\x7f\xff\x80',
    '\x7f\xfe\x81',
    '\x7f\xfe\xfc',
    '\x40\0'.repeat(16_384),
  ]
  const values = [
    ...runs.map((each) => header(1) + each),
    ...[
      header(1).slice(0, 15),
      `${header(2)}\x7f\xff`,
      `h${header(1).slice(1)}\x7f\xff`,
      header(0) + '\0'.repeat(12_287),
    ],
    `${header(1, '\x05\0\0\0\0\0\0\0')}\x01`,
    // Registers of 33, which the sparse encoding cannot hold; and of 49 and 51, which need the correction for saturation.
    header(0) + '\x61\x18\x86'.repeat(4_096),
    header(0) + '\x71\x1c\xc7'.repeat(4_000) + '\xf3\x3c\xcf'.repeat(96),
  ]
  for (const value of values) {
    const commands = ['PFCOUNT odd odd', 'PFCOUNT odd', 'PFADD odd', 'PFMERGE odd', 'GETRANGE odd 4 4', 'PFCOUNT odd']
    await run([['SET', 'odd', value], ...commands.map((command) => command.split(' '))])
  }
})

it('Wrong arguments of HGETEX, HSETEX, HGETDEL, BITOP and WAIT get the errors of Redis', async () => {
  const { run } = await compare(0, 0)
  const commands = `HGETEX h x 1 a; HGETEX h FIELDS 0 a; HGETEX h FIELDS 2 a; HGETEX h FIELDS 1 a EX; HGETEX h EX -1 FIELDS 1 a;
    HGETEX h PERSIST EX 1 FIELDS 1 a; HGETEX h FIELDS 1 a FIELDS 1 b; HGETEX h PXAT 70368744177664 FIELDS 1 a; HGETEX h EX 1 FIELDS 1;
    HGETEX h KEEPTTL FIELDS 1 a; HSETEX h FIELDS 2 a 1 b; HSETEX h FNX FXX FIELDS 1 a 1; HSETEX h EX 1 KEEPTTL FIELDS 1 a 1;
    HSETEX h PERSIST FIELDS 1 a 1; HSETEX h FNX EX 1 FIELDS; HGETDEL h FIELDS 2 a; BITOP NAND a b; WAIT x 0; WAIT 0 x; WAIT 0 -1`
  await run(commands.split(/;\s+/).map((command) => command.split(' ')))
})

/**
 * Compares a cluster that has many customers with one that has ten, and kills its leader: `npm run bench -- customers`.
 * Also compares pages that each follow a key with bare connections, and readers that have rate quotas with those that
 * have none. Exits with 1 if a goal is missed.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { integer, split } from '../option-values.ts'
import { formatFigure, formatRuns, median, sleep, tableLine } from '../stats/figures.ts'
import { describeMachine, meterCpu, meterThreads, requireRealDisk, totalResidentBytes } from '../stats/system.ts'
import type { Activity } from './pages.ts'
import { startProvider } from './provider.ts'
import { Shop } from './shop.ts'

const FEW = 10
const CPU_RATIO_MAX = 1.5
const READERS = 1_000
const QUOTAS_RATIO_MAX = 1.25
const RETURN_SECONDS_MAX = 30
const IN_FLIGHT = 100
/** Nodes send their heartbeats at this interval, so each run includes one round of them. */
const RUN_MS = 5_000
/** An idle reader of one key polls every 57.5 s, so this time includes one poll of each. */
const IDLE_RUN_MS = 57_500
/** A reader's first two polls are shorter. */
const IDLE_WARM_UP_MS = 31_000

const FIGURES = ['memory', 'cpu', 'idle', 'return', 'keys', 'quotas']

const text = (byDefault: string) => ({ type: 'string', default: byDefault }) as const
const { values: flags } = parseArgs({
  options: {
    customers: text('10000'),
    keys: text('100000'),
    figures: text(FIGURES.join()),
    reps: text('3'),
    port: text('7400'),
    dir: text('data'),
    profile: text(''),
  },
})
const [count, reps, port] = [
  integer('customers', flags.customers),
  integer('reps', flags.reps),
  integer('port', flags.port),
]
const keys = integer('keys', flags.keys)
const figures = split(flags.figures)
if (figures.some((name) => !FIGURES.includes(name))) throw new Error(`--figures takes some of ${FIGURES.join()}`)
if (figures.includes('keys') && keys < count) throw new Error('--keys must be at least --customers')
requireRealDisk(flags.dir)
const directory = mkdtempSync(path.resolve(flags.dir, 'bench-customers-'))
const provider = await startProvider()
const shops: Shop[] = []

/** Sends some messages, and resolves with their number. */
type Load = (shop: Shop) => Promise<number>

const loads: Readonly<Record<string, Load>> = {
  [`${IN_FLIGHT} at a time, to one customer`]: (shop) =>
    Promise.all(Array.from({ length: IN_FLIGHT }, () => shop.notify(0))).then(() => IN_FLIGHT),
  'one at a time, to the customers in turn': (shop) => shop.notify().then(() => 1),
}
const announcements: Readonly<Record<string, Load>> = {
  '10 a second': (shop) => Promise.all([shop.announce(), sleep(100)]).then(() => 1),
  'at full rate': async (shop) => {
    await Promise.all(Array.from({ length: IN_FLIGHT }, () => shop.announce()))
    await shop.delivered()
    return IN_FLIGHT
  },
}

try {
  console.log(describeMachine())
  if (figures.some((name) => name !== 'keys' && name !== 'quotas')) await measureSubscribers()
  if (figures.includes('keys')) await measureKeys()
  if (figures.includes('quotas')) await measureQuotas()
} finally {
  await Promise.all(shops.map((shop) => shop.stop()))
  if (flags.profile === '') rmSync(directory, { recursive: true, force: true })
  else console.log(`The profiles are in ${directory}`)
}

async function openShop(profile: string[] = []): Promise<Shop> {
  const place = { directory: path.join(directory, String(shops.length)), port: port + 10 * shops.length }
  shops.push(await Shop.start(provider, { ...place, profile }))
  return shops.at(-1)!
}

async function measureSubscribers(): Promise<void> {
  const many = await openShop(split(flags.profile))
  await (figures.includes('memory') ? measureMemory(many) : many.addCustomers(provider, count))
  if (figures.includes('cpu')) await measureMessages(many)
  if (figures.includes('idle')) await measureIdle(many)
  if (figures.includes('return')) await measureReturn(many)
  await many.stop()
}

/** Both clusters have the keys and the connections, and are measured at the same time. */
async function measureKeys(): Promise<void> {
  const [bare, following] = [await openShop(), await openShop(split(flags.profile))]
  await Promise.all([bare, following].map((shop) => shop.addKeys(keys)))
  await measureMemory(bare, 'none')
  await measureMemory(following, 'follow')
  const runs: [number[], number[]] = [[], []]
  await sleep(IDLE_WARM_UP_MS)
  for (let round = 0; round < reps; round++) {
    const meters = [bare, following].map((shop) => meterThreads(shop.cluster.pids))
    await sleep(IDLE_RUN_MS)
    for (const [i, cpu] of meters.entries()) runs[i]!.push((cpu().total / IDLE_RUN_MS) * 1e6)
  }
  const header = ["The idle nodes' CPU time, ms per second", 'Only connected', `Following a key of ${keys}`, 'Ratio']
  const ratio = judged(median(runs[1]) / median(runs[0]), CPU_RATIO_MAX)
  const row = [`${count} pages`, ...runs.map((each) => formatRuns(each)), ratio]
  console.log([header, header.map(() => '---'), row].map(tableLine).join(''))
  await bare.stop()
  // This also shows that the readers were alive.
  console.log(`Seconds until each page has one notice of a burst: ${formatFigure(await secondsOfBurst(following))}`)
  await following.stop()
}

async function measureQuotas(): Promise<void> {
  const both = [await openShop(), await openShop(split(flags.profile))]
  await both[0]!.removeRateQuotas()
  for (const shop of both) {
    await shop.addPrices()
    await shop.addCustomers(provider, READERS, 'read')
  }
  const header = ["The nodes' CPU time for a delivery, µs", 'Without rate quotas', 'With them', 'Ratio']
  const lines = [header, header.map(() => '---')]
  for (const [name, load] of Object.entries(announcements)) {
    const runs = await takeTurns(both, async (shop) => READERS * (await load(shop)))
    const ratio = median(runs[1]!.map((us, round) => us / runs[0]![round]!))
    lines.push([name, ...runs.map((each) => formatRuns(each)), judged(ratio, QUOTAS_RATIO_MAX)])
  }
  console.log(lines.map(tableLine).join(''))
}

async function measureMemory(shop: Shop, activity: Activity = 'subscribe'): Promise<void> {
  const measure = async () => [await shop.heapBytes(), totalResidentBytes(shop.cluster.pids)] as const
  const before = await measure()
  const seconds = await secondsOf(() => shop.addCustomers(provider, count, activity))
  const [heap, resident] = (await measure()).map((bytes, i) => formatFigure((bytes - before[i]!) / count / 1_000))
  const done = { subscribe: ' and subscribed', follow: ' and begun to follow their keys', read: '', none: '' }[activity]
  console.log(`${count} customers have logged in${done} in ${formatFigure(seconds)} s`)
  console.log(`Memory for each, on all three nodes together: ${heap} kB of live heap, ${resident} kB resident`)
}

/** The CPU time includes the heartbeats of idle customers. */
async function measureMessages(many: Shop): Promise<void> {
  const few = await openShop()
  await few.addCustomers(provider, FEW)
  const header = ["The nodes' CPU time for a message, µs", `${FEW} customers`, `${count} customers`, 'Ratio']
  const lines = [header, header.map(() => '---')]
  for (const [name, load] of Object.entries(loads)) {
    const runs = await takeTurns([few, many], load)
    const ratio = median(runs[1]!) / median(runs[0]!)
    lines.push([name, ...runs.map((each) => formatRuns(each)), judged(ratio, CPU_RATIO_MAX)])
  }
  console.log(lines.map(tableLine).join(''))
  await few.stop()
}

/** Returns each cluster's microseconds of CPU time for a message in each round. The first round is a warm-up. */
async function takeTurns(shops: readonly Shop[], load: Load): Promise<number[][]> {
  const runs = shops.map((): number[] => [])
  for (let round = 0; round <= reps; round++) {
    for (const [i, shop] of shops.entries()) {
      const cpu = meterCpu(shop.cluster.pids)
      let messages = 0
      for (const endMs = performance.now() + RUN_MS; performance.now() < endMs;) messages += await load(shop)
      await shop.delivered()
      if (round > 0) runs[i]!.push((cpu().total / messages) * 1e6)
    }
  }
  return runs
}

async function measureIdle(shop: Shop): Promise<void> {
  const cpu = meterCpu(shop.cluster.pids)
  await sleep(RUN_MS)
  console.log(`While idle, the nodes together use ${formatFigure((100_000 * cpu().total) / RUN_MS)} % of a core`)
}

async function measureReturn(shop: Shop): Promise<void> {
  await shop.killLeader()
  const seconds = await secondsOfBurst(shop)
  console.log(
    `Seconds from the kill of the leader until each customer has a new message: ${judged(seconds, RETURN_SECONDS_MAX)}`,
  )
}

/** Publishes one message for each customer at once, and waits until all have arrived. */
function secondsOfBurst(shop: Shop): Promise<number> {
  return secondsOf(async () => {
    await Promise.all(Array.from({ length: count }, () => shop.notify()))
    await shop.delivered()
  })
}

async function secondsOf(run: () => Promise<void>): Promise<number> {
  const startMs = performance.now()
  await run()
  return (performance.now() - startMs) / 1_000
}

function judged(figure: number, most: number): string {
  if (figure <= most) return formatFigure(figure)
  process.exitCode = 1
  return `${formatFigure(figure)}, above the goal of ${most}`
}

// @needs simulation
/** Random writes, transactions, trims, changes of configs, migrations and passes, beside a list of all records. */
import { expect, it } from 'vitest'
import { messageKeyOf } from '../../../node/record-batches/message.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { Chooser } from '../../machine/random/draws.ts'
import { expectEqual } from '../../support/equal.ts'
import { fc, runs } from '../../support/property.ts'
import { compactedTopic, PROMPT, type Row } from '../support/compacted.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e', 'ab', '\xff\x00', 'k'.repeat(300)]
const DELETE_RETENTION_MS = 3_000

interface Written {
  readonly row: Row
  readonly timeMs: number
  state: 'open' | 'committed' | 'aborted'
}

const lastsOf = (rows: readonly Row[]) =>
  rows.filter((row) => row.key === null || rows.findLast(({ key }) => key === row.key) === row)
const valuesOf = (rows: readonly Row[]) => lastsOf(rows).filter(({ value }) => value !== null)

async function run(random: Chooser, seen: Set<string>): Promise<void> {
  const lagMs = random.oneOf(0, 0, 2_000)
  const configs = { ...PROMPT, 'min.compaction.lag.ms': `${lagMs}`, 'delete.retention.ms': `${DELETE_RETENTION_MS}` }
  const topic = compactedTopic(configs, { version: random.oneOf(5, MACHINE_VERSION) })
  const { world, client, offsets } = topic
  const { machine } = world
  const producer = topic.transactional('p', 900_000)
  const written: Written[] = []
  client.control({ type: 'setUser', user: 'ann', rights: { queues: ['#'], publish: ['#'] } })
  const from = world.open({ user: 'ann', isLocal: true })
  const readable = () =>
    written.filter(
      ({ row, state }) => state === 'committed' && row.offset >= offsets().first && row.offset < offsets().stable,
    )
  const expected = () => readable().map(({ row }) => row)

  function write(): void {
    const rows = Array.from({ length: random.oneOf(1, 2, 5, 12) }, (_, i) => {
      const key = machine.version > 5 && random.chance(0.03) ? null : random.pick(KEYS)
      return {
        key,
        value: key !== null && random.chance(0.25) ? null : `${written.length + i} `.repeat(random.oneOf(1, 40, 700)),
      }
    })
    const isOpen = random.chance(0.3) && producer.add('c') === 'ok'
    const form = machine.version > 5 ? random.oneOf('messages', 'stored', 'gzip') : 'messages'
    const first = topic.write(rows, {
      form,
      ...(!isOpen && random.chance(0.5) && { from }),
      timestampMs: random.below(1_000),
      producer: isOpen ? producer.next(rows.length, 'c') : undefined,
    })
    expectEqual(first, offsets().next - rows.length)
    for (const [i, row] of rows.entries())
      written.push({
        row: { offset: Number(first) + i, ...row },
        timeMs: world.timeMs,
        state: isOpen ? 'open' : 'committed',
      })
  }
  function endTransaction(commits = random.chance(0.5)): void {
    producer.end(commits)
    for (const each of written) if (each.state === 'open') each.state = commits ? 'committed' : 'aborted'
  }
  function change(): void {
    world.timeMs += random.oneOf(0, 1, 300, 1_500)
    if (random.chance(0.6)) write()
    else if (random.chance(0.7)) endTransaction()
    else if (random.chance(0.4))
      client.control({ type: 'trimStream', stream: 'c', partition: 0, offset: random.below(offsets().next + 1) })
    else if (machine.version > 5) topic.configure(configs, random.chance(0.7))
  }
  async function compare(): Promise<void> {
    const rows = await topic.fetch(undefined, random.oneOf(500, 100_000))
    const present = new Set(rows.map(({ offset }) => offset))
    const lasts = lastsOf(expected())
    const mustStay = ({ row, timeMs }: Written) =>
      world.timeMs - timeMs < (lasts.includes(row) ? DELETE_RETENTION_MS : lagMs)
    expectEqual(
      rows,
      readable().flatMap((each) => (present.has(each.row.offset) || mustStay(each) ? [each.row] : [])),
    )
    expectEqual(valuesOf(rows), valuesOf(expected()))
    if (machine.streams.cleaning('c', 0) !== undefined) expectEqual(await topic.count(), valuesOf(rows).length)
    const from = offsets().first + random.below(20)
    expectEqual(
      await topic.fetch(from),
      rows.filter(({ offset }) => offset >= from),
    )
  }
  async function clean(): Promise<void> {
    const done = await topic.clean(random.oneOf(2, 5, 1_000), async () => {
      if (random.chance(0.3)) change()
      if (random.chance(0.3)) await compare()
      return random.chance(0.9)
    })
    for (const type of done) seen.add(type)
  }
  async function compareCountsWithoutCompaction(): Promise<void> {
    if (topic.configure(configs, false) !== 'ok') return
    await clean()
    topic.configure(configs, false)
    await topic.clean()
    const rows = await topic.fetch()
    const { first, stable } = offsets()
    const starts = Array.from({ length: stable - first }, (_, i) => first + i)
    const partition = machine.inspect(({ streams }) => streams.get('c')!.partitions[0]!)
    expectEqual(
      starts.map((at) => [
        partition.countFrom(at) - partition.countFrom(stable),
        partition.messagesBetween(at, stable),
      ]),
      starts.map((at) => Array(2).fill(rows.filter(({ offset }) => offset >= at).length)),
    )
    expectEqual(machine.redis.describe('c').length, rows.length)
    topic.configure(configs, random.chance(0.7))
  }
  async function compareSnapshots(): Promise<void> {
    expectEqual(await topic.snapshot(), valuesOf(expected()))
    let left = 2
    const rows = await topic.snapshot(async () => {
      if (left-- <= 0) return
      write()
      world.timeMs += DELETE_RETENTION_MS
      await topic.clean()
    })
    // The SDK's tombstone for a binary or long key has the hash of that key, as its values do.
    const unhashed = (row: Row) => ({
      ...row,
      key: KEYS.find((key) => messageKeyOf(Buffer.from(key, 'latin1')) === row.key) ?? row.key,
    })
    if (rows !== undefined) expectEqual(valuesOf(rows.map(unhashed)), valuesOf(expected()))
  }

  if (machine.version === 5) {
    for (let i = 0; i < 12; i++) {
      change()
      // The old rules drop replaced records after five minutes, which leaves gaps to migrate.
      if (i === 6) world.advance(310_000)
    }
    machine.raise(MACHINE_VERSION)
  }
  client.control({ type: 'setUser', user: 'ann', quotas: { diskBytes: 2 ** 30 } })
  for (let i = 0; i < 24; i++) {
    change()
    if (random.chance(0.4)) await clean()
    if (random.chance(0.3)) await compare()
    if (random.chance(0.15)) await compareCountsWithoutCompaction()
    if (random.chance(0.1) && machine.streams.metadata('c')!.isCompacted) await compareSnapshots()
  }
  endTransaction()
  topic.configure(configs)
  for (let i = 0; i < 4; i++) {
    world.advance(DELETE_RETENTION_MS)
    await topic.clean()
  }
  // Only the last record may be a tombstone now.
  const rows = await topic.fetch()
  expectEqual(
    rows,
    lastsOf(expected()).filter((row) => row.value !== null || row === expected().at(-1)),
  )
  expectEqual([await topic.clean(), world.nodes[0]!.errors], [[], []])
  const emptyAt = [machine.streams.info('c')!.identity, offsets().stable] as const
  const hasChanged = random.chance(0.5)
  if (hasChanged) write()
  client.control({ type: 'deleteStream', stream: 'c', ifEmpty: true, emptyAt })
  expectEqual(machine.streams.info('c') !== undefined, hasChanged)
}

it('A compacted topic keeps the last value of each key and all that its configs promise, and in the end nothing else', async () => {
  const seen = new Set<string>()
  await fc.assert(
    fc.property(fc.noBias(fc.nat()), (seed) => run(new Chooser(seed), seen)),
    { numRuns: runs(100), endOnFailure: true },
  )
  expect([...seen].sort()).toEqual([
    'closeSegment',
    'finishCleaning',
    'indexGaps',
    'lowerCharges',
    'migrateRows',
    'rewriteSegments',
  ])
})

// @needs simulation
/** The journal beside random logs of all features. A way into or out of a queue that it does not hear of fails here. */
import { expect, it } from 'vitest'
import type { Copy, FoundMessage } from '../../node/journal/findings.ts'
import type { Journal } from '../../node/journal/journal.ts'
import { runAtOnce } from '../../node/machine/checkpoint/snapshot-steps.ts'
import { messagePosition, readEntry } from '../../node/machine/entry/entry.ts'
import { CheckpointReader, Machine } from '../../node/machine/index.ts'
import { FrameKind, logHeader } from '../../wire/frame.ts'
import { isPublishKind } from '../../wire/frames/publish-header.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { withRandomProducers } from '../machine/kafka/producers/mixed-log.ts'
import { type LogEntry, randomLog, randomOf } from '../machine/random/log.ts'
import { applyOne, logAndUpgrades } from '../machine/random/restarts.ts'
import { withRandomPipelines } from '../machine/redis/mixed-log.ts'
import { type Applied, applyWithFewComparisons } from '../machine/support/beside-model.ts'
import { bytesOf } from '../machine/support/checkpoints.ts'
import { expectEqual } from '../support/equal.ts'
import { fc, fewRuns } from '../support/property.ts'
import { Disk, everything, journalOf } from './rig.ts'

/** The wall clock of the logs jumps. */
const options = { wallNow: () => 0, keptMs: Number.POSITIVE_INFINITY }

const logs: Record<string, (log: LogEntry[]) => Applied> = {
  'the SDK, AMQP and SQS': (log) => applyWithFewComparisons(log, undefined, [{ at: 1, version: MACHINE_VERSION }]),
  Redis: (log) => withRandomPipelines(log),
  Kafka: (log) => withRandomProducers(log, new Set()),
}

/** The messages of an entry's frames that are backfills, or of those that publish. */
function* idsIn(data: Uint8Array, isBackfill: boolean) {
  const entry = readEntry(data)!
  for (let frame = 0; frame < entry.frames; frame++) {
    const [view, at] = [entry.view, entry.start(frame)]
    const kind = logHeader.kind(view, at)
    if (isBackfill ? kind !== FrameKind.backfill : !isPublishKind(kind) && kind !== FrameKind.fire) continue
    const [session, first] = [logHeader.session(view, at), logHeader.sequence(view, at)]
    for (let i = 0; i < logHeader.count(view, at); i++)
      yield { id: { session, sequence: first + i }, position: messagePosition(frame, i) }
  }
}

async function messagesIn(journal: Journal, entries: readonly Uint8Array[]) {
  const found = new Map<string, FoundMessage | undefined>()
  for (const { id } of entries.flatMap((entry) => [...idsIn(entry, false)])) {
    const key = `${id.session}-${id.sequence}`
    if (!found.has(key)) found.set(key, (await journal.lookUp({ id }, everything)).messages[0])
  }
  return found
}

/** The logs' backfills make up their messages' ids. Returns the positions of those that were never published. */
async function madeUpIn(journal: Journal, entry: Uint8Array) {
  const positions: number[] = []
  for (const { id, position } of idsIn(entry, true))
    if ((await journal.lookUp({ id, isAlone: true }, everything)).messages.length === 0) positions.push(position)
  return positions
}

const erasingStreamsOf = (machine: Machine) =>
  machine.inspect(({ streams }) => [...streams.values()].filter(({ kind }) => kind === 'compacted' || kind === 'store'))

/** Watches a machine for the two cases in which docs/internals/JOURNAL.md allows the end `unknown` without a gap. */
function watchForDoubts(machine: Machine) {
  const recorder = machine.inspect((state) => state.recorder!)
  const [begin, cleared] = [recorder.begin.bind(recorder), recorder.cleared.bind(recorder)]
  const purges: { id: number; why: unknown; sparesDelayed: boolean; hasInFlight: boolean; byMs: number }[] = []
  const doubtfulByMs = new Map<string, number>()
  let [latestMs, wallAheadMs, wasSetBack] = [0, Number.NEGATIVE_INFINITY, false]
  recorder.begin = (index, data, wallMs, timeMs) => {
    latestMs = Math.max(latestMs, wallMs)
    wasSetBack ||= wallMs - timeMs < wallAheadMs
    wallAheadMs = wallMs - timeMs
    begin(index, data, wallMs, timeMs)
  }
  recorder.cleared = (queue, which, why) => {
    const { id, name, unsettled, backlog } = queue
    const hasInFlight = unsettled > 0
    for (const earlier of purges.filter((each) => each.id === id && each.why !== why)) {
      if (earlier.sparesDelayed || (earlier.hasInFlight && hasInFlight && which === 'queue'))
        doubtfulByMs.set(name, Math.max(earlier.byMs, doubtfulByMs.get(name) ?? 0))
    }
    const sparesDelayed = which === 'ready' && backlog.delayed + backlog.blocked > 0
    purges.push({ id, why, sparesDelayed, hasInFlight, byMs: latestMs })
    cleared(queue, which, why)
  }
  return (copy: Copy & { id: string }, all: readonly (Copy & { id: string })[]) => {
    const isTwice = all.some((other) => other !== copy && other.id === copy.id && other.queue === copy.queue)
    return copy.arrivedMs <= (doubtfulByMs.get(copy.queue) ?? 0) || (wasSetBack && isTwice && copy.attempts.length > 0)
  }
}

it.each(Object.entries(logs))(
  'With %s, the journal knows every end, and has exactly the copies that are queued',
  { timeout: 1_800_000 },
  async (_, write) => {
    const ends = new Set<string>()
    let compared = 0
    const property = fc.asyncProperty(randomLog, async (log) => {
      const applied = write(log)
      const [machine, random] = [new Machine(), randomOf(log)]
      const journal = journalOf(machine, new Disk(), options)
      const isDoubtful = watchForDoubts(machine)
      const madeUp = new Map<number, number[]>()
      let isUnclear = false
      for (const [i, effects] of applied.effects.entries()) {
        const positions = await madeUpIn(journal, applied.entries[i]!)
        if (positions.length > 0) madeUp.set(i + 1, positions)
        expectEqual(applyOne(applied, machine, i), effects)
        // The same entry has published a made-up id, or a stream with groups has become compacted.
        isUnclear ||= (await madeUpIn(journal, applied.entries[i]!)).length < positions.length
        isUnclear ||= erasingStreamsOf(machine).some(({ groups }) => groups.size > 0)
        if (random.chance(0.03)) journal.endBlock()
        if (i < applied.entries.length - 1 && !random.chance(0.02)) continue
        const messages = await messagesIn(journal, applied.entries.slice(0, i + 1))
        const copies = [...messages].flatMap(([id, message]) =>
          (message?.copies ?? []).map((copy) => ({ id, ...copy })),
        )
        for (const { end } of copies) ends.add(end)
        if (isUnclear) continue
        compared++
        expect(copies.filter((copy) => copy.end === 'unknown' && !isDoubtful(copy, copies))).toEqual([])
        const queued = Object.groupBy(
          copies.filter(({ end }) => end === 'queued'),
          ({ queue }) => queue,
        )
        const foreign = runAtOnce(machine.queues.find(madeUp))
        const lengths = machine.inspect(({ queues }) =>
          [...queues.values()].map(({ name, length, backlog }) => [name, length - backlog.unrouted] as const),
        )
        expect(
          lengths.map(([name]) => [
            name,
            (queued[name]?.length ?? 0) + foreign.filter(({ queue }) => queue === name).length,
          ]),
        ).toEqual(lengths)
      }
      expect(machine.stateHash()).toBe(applied.machine.stateHash())
    })
    await fc.assert(property, { numRuns: fewRuns(150), endOnFailure: true })
    expect(compared).toBeGreaterThan(3)
    expect([...ends]).toEqual(expect.arrayContaining(['queued', 'purged']))
  },
)

it('A journal with lost files and installs says less than a whole one, and nothing else', {
  timeout: 1_800_000,
}, async () => {
  let unknown = 0
  const property = fc.asyncProperty(logAndUpgrades, async ({ log, upgrades }) => {
    const applied = applyWithFewComparisons(log, undefined, upgrades)
    const [leader, follower, disk, random] = [new Machine(), new Machine(), new Disk(), randomOf(log)]
    const [whole, holed] = [journalOf(leader, new Disk(), options), journalOf(follower, disk, options)]
    let isDown = false
    for (const i of applied.entries.keys()) {
      applyOne(applied, leader, i)
      if (!isDown) applyOne(applied, follower, i)
      if (!random.chance(isDown ? 0.3 : 0.03) && !(isDown && i === applied.entries.length - 1)) continue
      if (isDown) {
        const reader = new CheckpointReader()
        for (const chunk of bytesOf(leader.checkpoint())) reader.push(chunk)
        follower.restore(reader.finish())
      }
      holed.endBlock()
      isDown = !isDown && i < applied.entries.length - 1 && random.chance(0.5)
    }
    await holed.flushed()
    for (const path of disk.paths) if (random.chance(0.2)) disk.files.corrupt(path)
    const truths = await messagesIn(whole, applied.entries)
    const endOf = ({ queue, end, endedMs, by }: Copy) => JSON.stringify([queue, end, endedMs, by])
    for (const [id, message] of await messagesIn(holed, applied.entries)) {
      const truth = truths.get(id)?.copies ?? []
      for (const copy of message?.copies ?? []) {
        if (copy.end === 'unknown') unknown++
        else if (!truth.some(({ end }) => end === 'unknown')) expect(truth.map(endOf), id).toContain(endOf(copy))
      }
    }
  })
  await fc.assert(property, { numRuns: fewRuns(240), endOnFailure: true })
  expect(unknown).toBeGreaterThan(0)
})

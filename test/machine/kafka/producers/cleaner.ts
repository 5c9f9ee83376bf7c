/**
 * Draws commands of the cleaner for random logs. Their sizes are made up, since these logs have no segment files.
 * test/streams/cleaning/ tests the real cleaner, and the migration.
 */
import type { CleanerStep, Machine } from '../../../../node/machine/index.ts'
import type { Chooser } from '../../random/draws.ts'
import type { TestFrame } from '../../support/frames.ts'

export function drawCleanerFrames(random: Chooser, machine: Machine): TestFrame[] {
  const view = random.maybe(0.6, ...machine.streams.cleanable())
  if (view === undefined) return []
  const { partition, cleaning, stream } = view
  const sources = partition.segments.slice(random.below(2)).slice(0, 1 + random.below(3))
  const end = Math.min(cleaning.closedTo, partition.stable)
  const [{ quotaOwner, ends } = { quotaOwner: '', ends: [] }] = view.usage
  const first = partition.unindexed?.[0]
  const indexing: CleanerStep = { type: 'indexGaps', first: first ?? 0, lengths: random.pick([[1], [0, 1], [1, 1, 1]]) }
  const step =
    first !== undefined && random.chance(0.8)
      ? indexing
      : random.pick<CleanerStep>([
          indexing,
          { type: 'closeSegment', end: partition.stable },
          {
            type: 'rewriteSegments',
            sources: sources.map(({ name }) => name),
            removals: sources.map(() => ''),
            first: Math.max(partition.first, sources[0]?.first ?? 0),
            ...{
              completeFrom: 0,
              recordBytes: 5_000,
              bytes: random.below(4_000),
              expansionBytes: random.oneOf(0, 9),
              messages: 1,
            },
          },
          {
            type: 'finishCleaning',
            end,
            expiredTo: random.oneOf(0, cleaning.cleanedTo),
            tombstonesEnd: random.oneOf(0, end, end),
          },
          { type: 'lowerCharges', payer: quotaOwner, ends: [...ends], sizes: ends.map((each) => 40 * (each % 3)) },
          { type: 'migrateRows', first: partition.first, rows: [] },
        ])
  const target = { stream: stream.name, streamId: stream.id, partition: view.number }
  const command = { ...step, ...target, revision: cleaning.revision, nextRevision: random.below(1_000) }
  const damage = random.chance(0.15) && {
    [random.pick(Object.keys(command))]: random.pick([-1, 2 ** 40, 'x', null, [7]]),
  }
  return [{ kind: 'node', command: { ...command, ...damage } }]
}

// @needs large-state
/** Whatever the state and the commands, one entry does a bounded amount of work. */
import { expect, it } from 'vitest'
import * as constants from '../../../node/machine/base/constants.ts'
import { type CleanerStep, type Machine, USAGE_SPANS_MAX } from '../../../node/machine/index.ts'
import { limits } from '../../../wire/limits.ts'
import { fc, hasAllRuns } from '../../support/property.ts'
import { restoredFrom } from '../support/checkpoints.ts'
import { largeState } from '../support/large-state.ts'
import { scene } from '../support/scene.ts'
import { World } from '../support/world.ts'

const SIZE = 2000
/** The unit of work that reaches a bound may overrun it. The largest one applies settings to all queues. */
const OVERRUN = (constants.SETTINGS_WORK + 4) * SIZE
/** The commands that are larger still. */
const overruns: Record<string, number> = {
  // It visits the keys of all groups of the stream.
  deleteStream: (SIZE / 20) * (SIZE / 2),
  // It searches the queue for each message that is no longer in flight.
  settleDetached: limits.namedMessagesMax * constants.SINGLE_MESSAGE_WORK,
}
/** The largest transaction of the keyspace has three operations, with up to 20 units for each message. */
const TRANSACTION_OVERRUN = Math.max(OVERRUN, 3 * 20 * SIZE)
const FRAMES_MAX = 100

function expectBounded({ lastWork }: Machine, settleFrames = 0, overrun = 0, hasPipeline = false) {
  const bounds = {
    background: constants.WORK_PER_ENTRY_MAX + OVERRUN,
    routing: constants.ROUTING_PER_ENTRY_MAX + (hasPipeline ? TRANSACTION_OVERRUN : OVERRUN),
    deadLetterRouting: constants.DEAD_LETTER_ROUTING_PER_ENTRY_MAX + OVERRUN,
    commands: constants.COMMAND_WORK_PER_ENTRY_MAX + OVERRUN + overrun,
    // A command settles at most two rows for each unit of its work.
    settles: settleFrames * (SIZE + 1) + 2 * lastWork!.commands,
    assignments: constants.ASSIGNMENTS_PER_ENTRY_MAX,
    refills: constants.REFILL_WORK_PER_ENTRY_MAX + OVERRUN,
    matching: constants.MATCHING_WORK_PER_ENTRY_MAX + OVERRUN,
  }
  expect(Object.entries(lastWork!).filter(([kind, work]) => work > bounds[kind as keyof typeof bounds])).toEqual([])
}

it('No entry exceeds its budgets, whichever calls it holds, and a restored machine counts the same', async () => {
  const entry = fc.array(fc.record({ call: fc.nat(), times: fc.constantFrom(1, FRAMES_MAX) }), {
    minLength: 1,
    maxLength: 4,
  })
  const property = fc.property(fc.noBias(fc.array(entry, { minLength: 4, maxLength: 6 })), (entries) => {
    const { world, calls, senders } = largeState(SIZE)
    for (const drawn of entries) {
      const frames = drawn.flatMap(({ call, times }) => Array.from({ length: times }, calls[call % calls.length]![1]))
      const twin = restoredFrom(world.machine.checkpoint().chunks())
      const follow = () => {
        twin.apply(world.entries.length, 1, world.entries.at(-1)!)
        expect(twin.lastWork).toEqual(world.machine.lastWork)
      }
      world.apply(...frames)
      follow()
      const overrun = Math.max(...frames.map((each) => (each.kind === 'control' && overruns[each.command.type]) || 0))
      const hasPipeline = frames.some((each) => 'pipeline' in each)
      expectBounded(world.machine, frames.filter(({ kind }) => kind === 'settle').length, overrun, hasPipeline)
      for (const each of senders) each.sequence = (world.machine.sessions.get(each.session)?.lastSequence ?? 0) + 1
      world.advance(1)
      follow()
      expectBounded(world.machine)
    }
  })
  await fc.assert(property, { numRuns: hasAllRuns ? 30 : 1, endOnFailure: true })
}, 1_800_000)

it('An entry applies only as many pipelines as its budget has work for', () => {
  const { world, calls } = largeState(SIZE)
  const [, make] = calls.find(([name]) => name === 'pipeline claimIdle')!
  const applied = world
    .apply(...Array.from({ length: FRAMES_MAX }, make))
    .filter(({ type }) => type === 'pipelineResult')
  expectBounded(world.machine, 0, 0, true)
  expect(applied.length).toBeGreaterThan(1)
  expect(applied.length).toBeLessThan(FRAMES_MAX)
})

it('Commands that an entry leaves over take effect when they are sent again', () => {
  const { world, client, configure } = scene(new World())
  for (let i = 0; i < SIZE; i++) configure(`many.${i}`)
  let left = Array.from({ length: 20 }, (_, i) =>
    client.controlFrame({ type: 'overrideSettings', queues: 'many.*', settings: { maxAttempts: i + 1 } }),
  )
  let entries = 0
  for (; left.length > 0; entries++) {
    left = left.slice(world.apply(...left).filter(({ type }) => type === 'outcome').length)
    expectBounded(world.machine)
  }
  expect(entries).toBeGreaterThan(1)
  expect(world.machine.queues.stats('many.7')).toMatchObject({ maxAttempts: 20 })
})

it('A policy updates only as many queues at once as the earlier commands of its entry have left work for', () => {
  const { world, client, configure } = scene(new World())
  for (let i = 0; i < SIZE; i++) configure(`many.${i}`)
  const override = (maxAttempts: number) =>
    ({ type: 'overrideSettings', queues: 'many.*', settings: { maxAttempts } }) as const
  const policy = {
    type: 'setPolicy',
    policy: 'p',
    pattern: '^many',
    amqpOnly: false,
    definition: { 'max-length': 7 },
  } as const
  world.apply(...[...[1, 2, 3].map(override), policy].map((command) => client.controlFrame(command)))
  expectBounded(world.machine)
  for (let i = 0; i < 10; i++) world.advance(1)
  expect(world.machine.queues.stats(`many.${SIZE - 1}`)).toMatchObject({ maxLength: 7 })
})

it('Messages of many sizes for many queues are cut off at the budget, and not after it', () => {
  const { world, client, configure } = scene(new World())
  configure('limited', { maxBytes: 1, overflow: 'reject' })
  for (let i = 0; i < 300; i++) client.queue(`many.${i}`, 'wide')
  const topics = Array<string>(4000).fill('wide')
  const effects = world.apply({ ...client.publishFrame(...topics), sizes: topics.map((_, i) => 2 + (i % 2)) })
  expect(effects.map(({ type }) => type)).toEqual(['confirm', 'gap'])
  expectBounded(world.machine)
})

it('Adopting a prefix counts its scan of all queues as work', () => {
  const { world, client } = scene(new World())
  const queues = 2_000
  for (let i = 0; i < queues; i++) client.control({ type: 'declareQueue', queue: `q${i}` })
  const fitting = Math.ceil(constants.COMMAND_WORK_PER_ENTRY_MAX / queues)
  const adopt = (i: number) => client.controlFrame({ type: 'addVirtualHost', virtualHost: `v${i}`, adopt: true })
  world.apply(...Array.from({ length: 2 * fitting }, (_, i) => adopt(i)))
  expect(world.machine.routing.prefixes.size).toBe(fitting)
})

it.each<CleanerStep>([
  { type: 'closeSegment', end: 0 },
  { type: 'finishCleaning', end: 0, expiredTo: 0, tombstonesEnd: 0 },
  {
    type: 'lowerCharges',
    payer: 'ann',
    ends: [...Array(USAGE_SPANS_MAX).keys()],
    sizes: Array(USAGE_SPANS_MAX).fill(0),
  },
])("The cleaner's command $type takes effect only while its entry has work left", (step) => {
  const { world, client } = scene(new World())
  client.control({ type: 'declareStream', stream: 'c', retention: {}, compacted: true, partitions: 1_000 })
  const { stream, cleaning } = world.machine.streams.cleaning('c', 0)!
  const target = { stream: 'c', streamId: stream.id, partition: 0 }
  const frames = Array.from(
    { length: 200 },
    (_, revision) => ({ kind: 'node', command: { ...step, ...target, revision, nextRevision: revision + 1 } }) as const,
  )
  world.apply(...frames)
  expectBounded(world.machine)
  const { revision } = cleaning
  expect(revision).toBeLessThan(frames.length)
  world.apply(frames[revision]!)
  expect(cleaning.revision).toBe(revision + 1)
})

/** Invalid commands about detached deliveries, their limits and work, and the machine versions that have none. */

import { describe, expect, it, onTestFinished } from 'vitest'
import { ASSIGNMENTS_PER_ENTRY_MAX, DETACHED_DROPPED_MAX } from '../../../node/machine/base/constants.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { limits } from '../../../wire/limits.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { scene } from '../support/scene.ts'
import { codeOf, resultOf, World } from '../support/world.ts'
import { settleCommand, sqsReceiveCommand, sqsScene } from './scene.ts'

const receipt = { queue: 1, consumer: 1, delivery: 1, attempt: 1, message: { index: 1, position: 0 } }

describe('an invalid command', () => {
  it.each([
    { max: limits.receiveMessagesMax + 1 },
    { waitMs: -1 },
    { visibilityTimeoutMs: limits.delayMsMax + 1 },
    { batchesKeys: 1 },
    { requestId: 5 },
    { requestId: 'r'.repeat(limits.nameBytesMax + 1) },
  ])('takes nothing (%#)', (fields) => {
    const { client, send, counts } = sqsScene({}, new World())
    send('q', {})
    expect([codeOf(client.control(sqsReceiveCommand(fields as never))), counts().ready]).toEqual(['Validation', 1])
  })

  it.each([
    [null],
    [{ ...receipt, action: 'toString' }],
    [{ ...receipt, action: 'ack', message: 5 }],
    [{ ...receipt, action: 'ack', delivery: 0.5 }],
    [{ ...receipt, action: 'extend', ms: limits.delayMsMax + 1 }],
    Array(limits.namedMessagesMax).fill({ ...receipt, action: 'ack' }),
  ])('settles nothing, not even by its valid receipts (%#)', (...others) => {
    const { client, send, sqsReceive, counts } = sqsScene({}, new World())
    send('q', {})
    const command = settleCommand('ack', sqsReceive())
    const effects = client.control({ ...command, settlements: [...command.settlements, ...others] as never })
    expect([codeOf(effects), counts().unsettled]).toEqual(['Validation', 1])
  })
})

describe('the number of receives', () => {
  /** To fill the real limits takes too long. */
  function lower(lowered: Partial<Record<keyof typeof limits, number>>): void {
    const former = { ...limits }
    onTestFinished(() => void Object.assign(limits, former))
    Object.assign(limits, lowered)
  }

  it.each(['receivesPerQueueMax', 'receivesMax'] as const)('is limited by %s, except for repeats', (limit) => {
    lower({ [limit]: 2 })
    const { client, configure, send, sqsReceive, settle } = sqsScene({}, new World())
    configure('other')
    send('q', {}, {}, {})
    const [first] = ['a', 'b'].map((requestId) => sqsReceive({ max: 1, requestId }))
    const codes = [{}, { requestId: 'a' }, { queue: 'other' }].map((each) =>
      codeOf(client.control(sqsReceiveCommand(each))),
    )
    expect(codes).toEqual(['LimitExceeded', 'ok', limit === 'receivesMax' ? 'LimitExceeded' : 'ok'])
    settle('ack', first!)
    expect(sqsReceive()).toHaveLength(1)
  })

  it.each(['consumersPerSessionMax', 'consumersMax'] as const)('counts toward %s only while they wait', (limit) => {
    lower({ [limit]: 1 })
    const { client, send } = sqsScene({}, new World())
    send('q', {}, {})
    const codes = [0, 1, 2, 3].map(() => codeOf(client.control(sqsReceiveCommand({ max: 1, waitMs: 1000 }))))
    expect(codes).toEqual(['ok', 'ok', 'ok', 'LimitExceeded'])
  })
})

it('Batches of a key end at the budget of their entry, and a purge deletes them in bounded steps', () => {
  const { world, client, send, counts } = sqsScene({}, new World())
  const max = limits.receiveMessagesMax
  const receives = Math.ceil(ASSIGNMENTS_PER_ENTRY_MAX / max)
  for (let i = 0; i < receives; i++) send('q', ...Array(max).fill({ key: `${i}` }))
  world.apply(
    ...Array.from({ length: receives }, () => client.controlFrame(sqsReceiveCommand({ max, batchesKeys: true }))),
  )
  expect(counts().unsettled).toBe(ASSIGNMENTS_PER_ENTRY_MAX)
  const purge = () => resultOf(client.control({ type: 'purgeQueue', queue: 'q', detached: true })).more
  expect([purge(), counts().unsettled]).toEqual([1, ASSIGNMENTS_PER_ENTRY_MAX - DETACHED_DROPPED_MAX])
  expect([purge(), purge(), purge(), counts().unsettled]).toEqual([1, 1, undefined, 0])
  expect(world.machine.inspect(brokenInvariants)).toEqual([])
})

it.each([3, 4])('Machine version %i has none of the commands', (version) => {
  const { client } = scene(undefined, version)
  client.queue('q', 't')
  const commands: ControlCommand[] = [sqsReceiveCommand(), settleCommand('ack', [receipt]), { type: 'reportPositions' }]
  const outcomes = commands.map((command) => client.control(command)[0])
  expect(outcomes).toMatchObject(Array(3).fill({ outcome: { code: 'Validation', message: 'no such command' } }))
})

import { describe, expect, it } from 'vitest'
import type { Queue } from '../../../client/index.ts'
import type { ErrorCode } from '../../../wire/errors.ts'
import { queueSettings } from '../../../wire/model/queue-settings.ts'
import { consuming } from '../support/consuming.ts'
import { connected, watched } from '../support/scene.ts'

/** Makes a call that the cluster refuses. */
async function refused(call: (queue: Queue) => Promise<unknown>, code: ErrorCode, message = 'said the cluster') {
  const scene = await connected({}, (n) => {
    n.auto.control = false
  })
  const called = watched(call(scene.client.queue('jobs')))
  await scene.clock.settle()
  scene.node.socket.outcome({ sequence: 1, code, message })
  await scene.clock.settle()
  return { ...scene, called }
}

describe('a queue', () => {
  it.each<[string, (queue: Queue) => Promise<void>]>([
    ['delete', (queue) => queue.delete()],
    ['unbind', (queue) => queue.unbind('a')],
  ])('that is gone makes %s succeed', async (_, call) => {
    const { called } = await refused(call, 'NotFound')
    expect(called).toEqual({ isSettled: true, value: undefined, error: undefined })
  })

  it('of another session cannot be deleted, and a missing one cannot be bound', async () => {
    const strange = await refused((queue) => queue.delete(), 'Precondition')
    expect(strange.called.error).toMatchObject({ code: 'Precondition' })
    const absent = await refused((queue) => queue.bind('a'), 'NotFound')
    expect(absent.called.error).toMatchObject({ code: 'NotFound' })
  })

  it.each<[string, (queue: Queue) => Promise<unknown>]>([
    [
      `declare has no option 'maxDeliveries'; it has ${Object.keys(queueSettings).join(', ')}`,
      (q) => q.declare({ maxDeliveries: 3 } as object),
    ],
    [
      "receive has no option 'wait'; it has max, waitMs, visibilityTimeoutMs, autoExtend, signal",
      (q) => q.receive({ wait: 5 } as object),
    ],
    ["stats has no option 'consistant'; it has consistent, signal", (q) => q.stats({ consistant: true } as object)],
    ["autoExtend has no option 'max'; it has maxMs", (q) => q.receive({ autoExtend: { max: 5 } as never })],
    ['max must be a whole number from 1 to 1000, not 0', (q) => q.receive({ max: 0 })],
    ['max must be a whole number from 1 to 1000, not a string', (q) => q.receive({ max: '5' as never })],
    [
      'waitMs must be from 0 to 86400000 milliseconds, not Infinity',
      (q) => q.receive({ waitMs: Number.POSITIVE_INFINITY }),
    ],
    ['waitMs must be from 0 to 86400000 milliseconds, not NaN', (q) => q.receive({ waitMs: Number.NaN })],
    ['visibilityTimeoutMs must be a number above 0, not -1', (q) => q.receive({ visibilityTimeoutMs: -1 })],
  ])('rejects: %s', async (message, call) => {
    const { node, client, clock } = await connected()
    await expect(call(client.queue('jobs'))).rejects.toMatchObject({ code: 'Validation', message })
    await clock.settle()
    expect([...node.controls, ...node.queries]).toEqual([])
  })
})

describe('a nack', () => {
  it('uses the handler’s backoff by default, and otherwise the given delay', async () => {
    const { node, clock, held, consumer } = await consuming({ retry: { initialMs: 50, maxMs: 300 } })
    const nacks = [
      undefined,
      undefined,
      {},
      { delayMs: undefined },
      undefined,
      undefined,
      { delayMs: 0 },
      { delayMs: 7 },
    ]
    for (const [i, options] of nacks.entries()) {
      node.socket.deliver(consumer, i + 1, ['x'], { attempt: i + 1 })
      await clock.settle()
      void held.messages[i]!.nack(options as object | undefined)
      await clock.settle()
    }
    expect(node.settles.map(({ items: [item] }) => item!.ms)).toEqual([0, 50, 100, 200, 300, 300, 0, 7])
  })

  it('with an unknown option settles nothing', async () => {
    const { node, clock, held, consumer } = await consuming()
    node.socket.deliver(consumer, 1, ['x'])
    await clock.settle()
    const message = "nack has no option 'delay'; it has delayMs, failed, error, signal"
    await expect(held.messages[0]!.nack({ delay: 5 } as object)).rejects.toMatchObject({ code: 'Validation', message })
    const ack = held.messages[0]!.ack()
    await clock.settle()
    await ack
  })
})

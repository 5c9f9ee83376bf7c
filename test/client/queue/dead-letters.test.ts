import { expect, it } from 'vitest'
import { FrameKind } from '../../../wire/frame.ts'
import { encodeMessage } from '../../../wire/message/message.ts'
import { connected, type Scene, watched } from '../support/scene.ts'

/** Responds to the latest query. */
async function answer({ node, clock }: Scene, value: unknown): Promise<void> {
  node.socket.say(FrameKind.answer, { id: node.queries.at(-1)!.id, value })
  await clock.settle()
}

/** A redrive that the cluster has begun. */
async function redriving(options: { signal?: AbortSignal } = {}) {
  const scene = await connected()
  const { node, clock, client } = scene
  node.auto.control = false
  const progress: number[] = []
  const onProgress = (moved: number) => progress.push(moved)
  const filter = { to: 'mails', origin: 'old', reason: 'failed', perSecond: 5 } as const
  const redriving = watched(client.queue('dead').redrive({ ...filter, onProgress, ...options }))
  await clock.settle()
  node.socket.outcome({ sequence: 1, result: { redrive: 7 } })
  node.auto.control = true
  await clock.settle()
  const reportProgress = (...redrives: object[]) => answer(scene, { queue: 'dead', redrives })
  return { ...scene, filter, progress, redriving, reportProgress }
}

it('A redrive reports its progress, and resolves with the number of moved messages when the cluster is done', async () => {
  const { node, clock, filter, progress, redriving: call, reportProgress } = await redriving()
  expect(node.controls[0]!.command).toEqual({
    type: 'redrive',
    queue: 'dead',
    ...filter,
    mayStop: true,
    deadlineMs: 30_000,
  })
  await reportProgress({ redrive: 6, moved: 99, isDone: true }, { redrive: 7, moved: 3, isDone: false })
  await clock.advance(1_000)
  await reportProgress({ redrive: 7, moved: 3, isDone: false })
  await clock.advance(1_000)
  expect(call.isSettled).toBe(false)
  await reportProgress({ redrive: 7, moved: 8, isDone: true })
  expect(progress).toEqual([3, 8])
  expect(call.value).toBe(8)
})

it('A move of messages is followed in the same way', async () => {
  const scene = await connected()
  const { node, clock, client } = scene
  const queue = client.queue('billing')
  await expect(queue.move({} as { to: string })).rejects.toThrow('move needs the option `to`')
  await expect(queue.move({ to: 'parking', max: 0 })).rejects.toThrow('max must be a whole number from 1')
  node.auto.control = false
  const call = watched(queue.move({ to: 'parking', max: 10, perSecond: 5 }))
  await clock.settle()
  expect(node.controls[0]!.command).toEqual({
    type: 'move',
    deadlineMs: 30_000,
    queue: 'billing',
    to: 'parking',
    max: 10,
    perSecond: 5,
    mayStop: true,
  })
  node.socket.outcome({ sequence: 1, result: { redrive: 7 } })
  await clock.settle()
  await answer(scene, { queue: 'billing', redrives: [{ redrive: 7, moved: 10, isDone: true }] })
  expect(call.value).toBe(10)
})

it('Polling a redrive survives failed queries', async () => {
  const { node, clock, redriving: call, reportProgress } = await redriving()
  node.socket.say(FrameKind.answer, { id: node.queries.at(-1)!.id, code: 'NoQuorum', message: 'no majority' })
  await clock.advance(1_000)
  await reportProgress({ redrive: 7, moved: 8, isDone: true })
  expect(call.value).toBe(8)
})

it('An aborted redrive is ended in the cluster', async () => {
  const ending = new AbortController()
  const { node, clock, redriving: call, reportProgress } = await redriving({ signal: ending.signal })
  await reportProgress({ redrive: 7, moved: 3, isDone: false })
  ending.abort()
  await clock.settle()
  expect(node.controls.at(-1)!.command).toEqual({ type: 'endRedrive', queue: 'dead', redrive: 7 })
  expect(call.error).toMatchObject({ code: 'Aborted', outcome: 'unknown' })
})

it('A redrive whose result arrives after the deadline is ended', async () => {
  const { node, clock, client } = await connected()
  node.auto.control = false
  const call = watched(client.queue('dead').redrive())
  await clock.advance(30_000)
  expect(call.error).toMatchObject({ code: 'NoQuorum' })
  node.socket.outcome({ sequence: 1, result: { redrive: 7 } })
  await clock.settle()
  expect(node.controls.at(-1)!.command).toEqual({ type: 'endRedrive', queue: 'dead', redrive: 7 })
})

it('peek returns messages with their dead-letter records', async () => {
  const scene = await connected()
  const { node, clock, client } = scene
  const peeking = watched(client.queue('dead').peek({ max: 5, origin: 'mails', reason: 'failed' }))
  await clock.settle()
  expect(node.queries).toMatchObject([
    { what: 'peek', name: 'dead', max: 5, origin: 'mails', reason: 'failed', consistent: true },
  ])
  const deaths = [{ queue: 'mails', reason: 'failed', attempts: 3, wallMs: 1_000, error: 'no address' }]
  const message = encodeMessage({ to: 'jo' }, { headers: { tenant: 'acme' } })
  const row = { session: 4096, sequence: 2, wallMs: 500, topic: 'mails', attempt: 1, message, deaths }
  await answer(scene, [row])
  const [shown] = peeking.value!
  expect(shown).toMatchObject({ id: '0-4096-2', topic: 'mails', body: { to: 'jo' }, headers: { tenant: 'acme' } })
  expect(shown!.deadLetters).toEqual([
    { queue: 'mails', reason: 'failed', attempts: 3, timestamp: new Date(1_000), error: 'no address' },
  ])
})

it('Dead letters are counted by the queue that they came from', async () => {
  const scene = await connected()
  const counting = watched(scene.client.queue('dead').deadLetterCounts())
  await scene.clock.settle()
  const counts = [{ queue: 'mails', reason: 'failed', messages: 12 }]
  await answer(scene, counts)
  expect(scene.node.queries).toMatchObject([{ what: 'deadLetters', name: 'dead' }])
  expect(counting.value).toEqual(counts)
})

it('Wrong names, reasons and numbers are rejected before anything is sent', async () => {
  const { node, client } = await connected()
  const dead = client.queue('dead')
  await expect(dead.redrive({ to: 'a b' })).rejects.toMatchObject({ code: 'Validation' })
  await expect(dead.redrive({ perSecond: 0 })).rejects.toThrow('perSecond must be a whole number from 1')
  await expect(dead.redrive({ origins: 'a' } as object)).rejects.toThrow("redrive has no option 'origins'")
  await expect(dead.peek({ reason: 'bored' as 'failed' })).rejects.toThrow('reason must be one of rejected, failed')
  await expect(dead.peek({ max: 101 })).rejects.toThrow('max must be a whole number from 1 to 100')
  expect([node.controls, node.queries]).toEqual([[], []])
})

it('The rules for failures are settings of the queue, and null unsets one', async () => {
  const { node, clock, client } = await connected()
  const settings = { maxAttempts: 5, retry: { initialMs: 500 }, deadLetter: 'dead' } as const
  void client.queue('mails').declare(settings)
  void client.queue('mails').declare({ retry: null })
  void client.admin.setQueues('mails', { maxAttempts: null })
  await clock.settle()
  expect(node.controls.map(({ command }) => command)).toEqual([
    { type: 'configureQueue', queue: 'mails', settings },
    { type: 'configureQueue', queue: 'mails', settings: { retry: null } },
    { type: 'overrideSettings', queues: 'mails', settings: { maxAttempts: null }, deadlineMs: 30_000 },
  ])
  const wrong = client.queue('mails').declare({ retry: { initialMs: '5 s' as unknown as number } })
  await expect(wrong).rejects.toThrow('retry.initialMs must be a whole number')
  await expect(client.queue('mails').declare({ durable: null as never })).rejects.toThrow('durable must be true or')
})

/** The option `own` of `redrive` and `purgeDeadLetters`, and the warning of a call that lacks it. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client, Queue } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh
let client: Client
let payments: Queue
let warnings: string[]

async function fail(queue: Queue, body: string): Promise<string> {
  await queue.send(body)
  const [message] = await queue.receive()
  await message!.reject()
  return message!.id
}

const deadLetters = async () =>
  (await client.deadLetterCounts()).map(({ queue, deadLetterQueue }) => [queue, deadLetterQueue])

beforeEach(async () => {
  warnings = []
  mesh = await TestMesh.start()
  const ignore = () => {}
  client = await mesh.connect({
    logger: { debug: ignore, info: ignore, error: ignore, warn: (text) => warnings.push(text) },
  })
  payments = client.queue('payments')
  for (const name of ['payments', 'mails', 'former', 'current']) await client.queue(name).declare()
  await fail(client.queue('mails'), 'mail')
})

afterEach(() => mesh.close())

async function failInThreeQueues(): Promise<string[]> {
  const ids = [await fail(payments, 'default')]
  for (const deadLetter of ['former', 'current']) {
    await payments.declare({ deadLetter })
    ids.push(await fail(payments, deadLetter))
  }
  return ids
}

describe.each(['redrive', 'purgeDeadLetters'] as const)('%s', (call) => {
  it('with own reaches the dead letters of the queue in all queues, and no others', async () => {
    await failInThreeQueues()
    expect(await payments[call]({ own: true, reason: 'expired' })).toBe(0)
    expect(await payments[call]({ own: true })).toBe(3)
    expect(await deadLetters()).toEqual([['mails', 'meshmq.dead-letters']])
    expect([(await payments.stats()).ready, warnings]).toEqual([call === 'redrive' ? 3 : 0, []])
  })

  it('with own leaves the dead letters that the queue holds for others', async () => {
    await failInThreeQueues()
    expect(await client.queue('current')[call]({ own: true })).toBe(0)
  })

  it.each([undefined, 'current'])('without own warns if it finds nothing, with deadLetter %s', async (deadLetter) => {
    await payments.declare({ deadLetter })
    await payments[call]()
    await fail(payments, 'declined')
    await payments[call]({ reason: 'expired' })
    await payments[call]({ origin: 'mails' })
    expect(warnings).toEqual([])
    expect(await payments[call]()).toBe(0)
    expect(warnings).toEqual([expect.stringMatching(`'${deadLetter ?? 'meshmq.dead-letters'}' holds.*own: true`)])
    expect(await deadLetters()).toHaveLength(2)
  })

  it('refuses own with an origin, with another type, and for an unknown queue', async () => {
    for (const options of [{ own: true, origin: 'mails' }, { own: 'yes' as never }])
      await expect(payments[call](options)).rejects.toMatchObject({ code: 'Validation' })
    await expect(client.queue('paymnets')[call]({ own: true })).rejects.toMatchObject({ code: 'NotFound' })
  })
})

it('a redrive with own takes ids, and counts its progress over all dead-letter queues', async () => {
  const [first, , third] = await failInThreeQueues()
  const progress: number[] = []
  expect(await payments.redrive({ own: true, ids: [first!, third!], onProgress: (n) => progress.push(n) })).toBe(2)
  expect([progress, await deadLetters()]).toEqual([
    [1, 2],
    [
      ['mails', 'meshmq.dead-letters'],
      ['payments', 'former'],
    ],
  ])
})

it('a redrive with own that fills its queue reports all moved messages', async () => {
  await failInThreeQueues()
  await payments.declare({ maxLength: 2, overflow: 'reject' })
  await expect(payments.redrive({ own: true })).rejects.toMatchObject({
    code: 'QueueFull',
    moved: 2,
    outcome: 'applied',
  })
})

it('a purge with own reaches the dead letters of a deleted queue', async () => {
  await fail(payments, 'declined')
  await payments.delete()
  expect(await payments.purgeDeadLetters({ own: true })).toBe(1)
})

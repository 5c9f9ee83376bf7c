/** The order in which a connection's batches reach its session when stored batches are refused. */
import { expect, it } from 'vitest'
import { BatchSender } from '../../../node/adapters/kafka/batch-sender.ts'
import { type ErrorCode, MeshError } from '../../../wire/errors.ts'
import { PublishFrameBuilder } from '../../../wire/frames/publish.ts'

/** The test plays the cluster: it gives each frame that is sent an offset or an error. */
function setUp() {
  const names = new Map<PublishFrameBuilder, string>()
  const frameOf = (name: string) => [...names.set(new PublishFrameBuilder(), name).keys()].at(-1)!
  const answers = new Map<string, (outcome: number | ErrorCode) => void>()
  const sendBatch = (frame: PublishFrameBuilder) =>
    new Promise<{ offset: number; wallMs: number }>((resolve, reject) => {
      answers.set(names.get(frame)!, (outcome) =>
        typeof outcome === 'number' ? resolve({ offset: outcome, wallMs: 0 }) : reject(new MeshError(outcome, '')),
      )
    })
  const sender = new BatchSender({ sendBatch, isBusy: false, untilIdle: async () => {} }, new AbortController().signal)
  return {
    sender,
    sent: () => [...answers.keys()],
    send: (name: string) =>
      sender
        .sendStored('p', frameOf(name), () => frameOf(`converted ${name}`), 1_000)
        .then(
          ({ offset }) => offset,
          ({ code }) => code,
        ),
    answer: async (name: string, outcome: number | ErrorCode) => {
      answers.get(name)!(outcome)
      await new Promise(setImmediate)
    },
  }
}

it.each(['Conflict', 'OutOfSequence'] as const)(
  'sends refused batches again in order, before later ones (%s)',
  async (code) => {
    const { sender, sent, send, answer } = setUp()
    const results = [send('a'), send('b'), send('c')]
    await answer('a', 0)
    expect([sender.barrierFor('p', true), sender.barrierFor('q', false)]).toEqual([undefined, undefined])
    expect(sender.barrierFor('p', false)).toBeDefined()
    await answer('b', 'Conflict')
    const barrier = sender.barrierFor('p', true)!
    expect(sent()).toEqual(['a', 'b', 'c'])
    await answer('c', code)
    await barrier
    expect(sent()).toEqual(['a', 'b', 'c', 'converted b', 'converted c'])
    await answer('converted b', 1)
    await answer('converted c', 'QueueFull')
    expect([await Promise.all(results), sender.hasStored('p')]).toEqual([[0, 1, 'QueueFull'], false])
  },
)

it('leaves the retry to the client if a later batch has been stored, and passes other errors on', async () => {
  const { sender, sent, send, answer } = setUp()
  const results = [send('a'), send('b'), send('c'), send('d')]
  await answer('a', 'OutOfSequence')
  await answer('b', 'Conflict')
  await answer('c', 0)
  await answer('d', 'Timeout')
  expect(await Promise.all(results)).toEqual(['OutOfSequence', 'Overloaded', 0, 'Timeout'])
  expect([sent(), sender.hasStored('p')]).toEqual([['a', 'b', 'c', 'd'], false])
})

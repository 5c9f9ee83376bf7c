/** Which requests go into a shared pipeline, and when. The tests play the connections and the log. */
import { expect, it } from 'vitest'
import { KeyWaitQueues } from '../../../node/adapters/redis/execution/key-wait-queues.ts'
import { type SharedOutcome, SharedPipelines } from '../../../node/adapters/redis/execution/shared-pipelines.ts'
import type { RedisServices } from '../../../node/adapters/shared/redis.ts'
import { ManualClock } from '../../client/support/manual-clock.ts'

/** A request is the name of its key, and is also its own reply. */
function scene() {
  const sent: { session: number; requests: readonly string[]; end(outcome?: SharedOutcome): Promise<void> }[] = []
  const clock = new ManualClock()
  const ended = new Set<number>()
  let [observer, sessions]: [Parameters<RedisServices['observe']>[0], number] = [() => {}, 0]
  const pipelines = new SharedPipelines<string>({ observe: (each) => (observer = each) }, (id) => !ended.has(id), clock)
  const turn = () => clock.settle()
  const run = (names: string[], group = 'a') => {
    const session = ++sessions
    const send = (requests: readonly string[]) =>
      new Promise<SharedOutcome>((resolve) => {
        const end = (outcome: SharedOutcome = { replies: requests }) => {
          resolve(outcome)
          return turn()
        }
        sent.push({ session, requests, end })
      })
    return new Promise((resolve, reject) =>
      pipelines.join(group, { session, requests: names, names, send, listener: { resolve, reject } }),
    ).catch(String)
  }
  return { run, turn, sent, ended, observe: observer, requests: () => sent.map(({ requests }) => requests.join('')) }
}

it('Groups do not mix, and the first member sends the pipeline', async () => {
  const { run, turn, sent } = scene()
  void [run(['x']), run(['y'], 'b'), run(['z'])]
  await turn()
  expect(sent).toMatchObject([
    { session: 1, requests: ['x', 'z'] },
    { session: 2, requests: ['y'] },
  ])
})

it('The requests of a pipeline, and the pipelines in flight, are limited', async () => {
  const { run, turn, sent } = scene()
  for (let i = 0; i < 1500; i++) void run([`key ${i}`])
  await turn()
  expect(sent.map(({ requests }) => requests.length)).toEqual([512])
  await sent[0]!.end()
  await sent[1]!.end()
  expect(sent.map(({ requests }) => requests.length)).toEqual([512, 512, 476])
})

it('A few connections do not wait for each other, and further ones are gathered', async () => {
  const { run, turn, sent, requests } = scene()
  for (const name of 'abcdef') {
    void run([name])
    await turn()
  }
  await sent[0]!.end()
  expect(requests()).toEqual(['a', 'b', 'c', 'd', 'ef'])
})

it('A key is in one pipeline at a time, and later members do not overtake one that waits for it', async () => {
  const { run, turn, sent, requests } = scene()
  void run(['x'])
  await turn()
  void [run(['x', 'y']), run(['y']), run(['z'])]
  await turn()
  await sent[0]!.end()
  expect(requests()).toEqual(['x', 'z', 'xyy'])
})

it.for([
  [new Error('unknown'), 'Error: unknown'],
  [undefined, undefined],
])('The failure %s concerns only the members that the pipeline had', async ([error, expected]) => {
  const { run, turn, sent, requests } = scene()
  const results = [run(['a', 'b']), run(['c']), run(['d']), run(['e'])]
  await turn()
  await sent[0]!.end({ replies: ['a'], failure: { count: 3, error } })
  await sent[1]!.end()
  expect([await Promise.all(results), requests()]).toEqual([
    [['a'], expected, expected, ['e']],
    ['abcde', 'e'],
  ])
})

it('A member whose session has ended while it waited is left out', async () => {
  const { run, turn, ended, requests } = scene()
  const [first] = [run(['x']), run(['y'])]
  ended.add(1)
  await turn()
  expect([await first, requests()]).toEqual([undefined, ['y']])
})

it('A key that has had a conflict comes last, so that the other keys are written', async () => {
  const { run, turn, sent, observe, requests } = scene()
  void [run(['x']), run(['y'])]
  await turn()
  observe({ session: 1, node: 'n1' }, { results: [], conflict: 'x' })
  await sent[0]!.end({ replies: [] })
  expect(requests()).toEqual(['xy', 'yx'])
})

it('A key waits while a writer at another node is at the head of its wait queue', async () => {
  const { run, turn, observe, requests } = scene()
  void [run(['x']), run(['y'])]
  observe({ session: 9, node: 'n2' }, { results: [], conflict: 'x' })
  await turn()
  observe({ session: 8, node: 'n2' }, { results: [], checkedKeys: ['x'] })
  await turn()
  expect(requests()).toEqual(['y', 'x'])
})

it('A wait queue has the order of the conflicts, and drops a head that does not return', async () => {
  const clock = new ManualClock()
  const queues = new KeyWaitQueues(clock, () => {})
  const allowed = () => ['n1', 'n2', 'n3'].filter((writer) => !queues.mustWait('x', writer))
  for (const writer of ['n2', 'n3', 'n2']) queues.observe(writer, { conflict: 'x' })
  expect(allowed()).toEqual(['n2'])
  queues.observe('n2', { checkedKeys: ['x'] })
  expect(allowed()).toEqual(['n3'])
  await clock.advance(20)
  expect(allowed()).toEqual(['n1', 'n2', 'n3'])
})

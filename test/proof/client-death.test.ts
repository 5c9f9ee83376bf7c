import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { connect } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { Held } from '../support/held.ts'
import { startCluster } from './for-test.ts'
import { declareBound } from './load.ts'
import { packedProject, packMeshmq } from './packed.ts'

/**
 * A user's consumer with the installed package. It prints each delivery, acknowledges the first two and holds the
 * others.
 */
const consumer = `
import { connect } from 'meshmq'
const client = await connect({ servers: process.argv[1] })
let seen = 0
for await (const message of client.subscribe('work.#', { queue: 'work', prefetch: 5 })) {
  console.log(message.body + ' ' + message.attempt)
  if (++seen <= 2) await message.ack()
}
`

/** A responder that never answers, so requests to it stay open. */
const silentResponder = `
import { connect } from 'meshmq'
const client = await connect({ servers: process.argv[1] })
await client.respond('ask.#', (request) => new Promise(() => console.log(request.body)))
console.log('ready')
`

beforeAll(packMeshmq, 200_000)

/** Runs a user's program with the installed package, and collects the lines that it prints. */
function run(program: string, server: string): { child: ChildProcess; printed: string[] } {
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program, server], {
    cwd: packedProject(),
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  const printed: string[] = []
  createInterface(child.stdout!).on('line', (line) => printed.push(line))
  return { child, printed }
}

async function kill(child: ChildProcess): Promise<void> {
  const gone = once(child, 'exit')
  child.kill('SIGKILL')
  await gone
}

it('redelivers the messages of a killed consumer to another one, each at its old position', async () => {
  const { urls } = await startCluster()
  const other = closeAfterTest(await connect({ servers: urls[1]! }))
  await declareBound(other, 'work', 'work.#')
  for (let n = 1; n <= 20; n++) await other.publish('work.item', n)

  const { child, printed } = run(consumer, urls[0]!)
  // Messages 1 and 2 are acknowledged. The prefetch lets it hold 3 to 7.
  await eventually(() => printed.length === 7)
  expect(printed).toEqual(['1 1', '2 1', '3 1', '4 1', '5 1', '6 1', '7 1'])

  const held = new Held()
  await other.subscribe('work.#', held.handler, { queue: 'work', prefetch: 3 })
  await eventually(() => held.messages.length === 3)

  await kill(child)
  // The messages are back in the queue but not delivered, since this consumer has no credit left.
  await eventually(async () => (await other.queue('work').stats({ consistent: true })).ready === 15)
  for (let i = 0; i < 18; i++) {
    await eventually(() => held.messages.length > i)
    held.finish(i)
  }
  // This consumer held 8 to 10. After them the returned messages come before all younger ones.
  const returned = [3, 4, 5, 6, 7].map((n) => `${n} 2`)
  const rest = Array.from({ length: 10 }, (_, i) => `${11 + i} 1`)
  expect(held.deliveries).toEqual(['8 1', '9 1', '10 1', ...returned, ...rest])
  await eventually(async () => {
    const { ready, unsettled } = await other.queue('work').stats({ consistent: true })
    return ready === 0 && unsettled === 0
  })
}, 120_000)

it('redelivers them after the grace period if the node of the killed consumer died too', async () => {
  const { urls, nodes } = await startCluster({ nodeGraceMs: 1_500 })
  const other = closeAfterTest(await connect({ servers: [urls[1]!, urls[2]!] }))
  await declareBound(other, 'work', 'work.#')
  for (let n = 1; n <= 10; n++) await other.publish('work.item', n)
  const { child, printed } = run(consumer, urls[0]!)
  await eventually(() => printed.length === 7)

  await Promise.all([nodes[0]!.kill(), kill(child)])
  const held = new Held()
  await other.subscribe('work.#', held.handler, { queue: 'work' })
  await eventually(() => held.messages.length === 8)
  // The ready messages came at once. Those of the dead consumer came when its node was declared lost.
  expect(held.deliveries.slice(0, 3)).toEqual(['8 1', '9 1', '10 1'])
  expect(held.deliveries.slice(3)).toEqual(['3 2', '4 2', '5 2', '6 2', '7 2'])
  for (let i = 0; i < 8; i++) held.finish(i)
}, 120_000)

it('requeues them at once when the dead node is back, since its sockets are gone', async () => {
  const { urls, nodes } = await startCluster({ nodeGraceMs: 600_000, detachGraceMs: 0 })
  const other = closeAfterTest(await connect({ servers: [urls[1]!, urls[2]!] }))
  await declareBound(other, 'work', 'work.#')
  for (let n = 1; n <= 7; n++) await other.publish('work.item', n)
  const { child, printed } = run(consumer, urls[0]!)
  await eventually(() => printed.length === 7)

  await Promise.all([nodes[0]!.kill(), kill(child)])
  expect(await other.queue('work').stats({ consistent: true })).toMatchObject({ ready: 0, unsettled: 5 })
  nodes[0]!.start()
  await eventually(async () => (await other.queue('work').stats({ consistent: true })).ready === 5, {
    withinMs: 30_000,
  })
}, 120_000)

it('reports soon that the node of a responder died, and finds the next responder', async () => {
  const { urls, nodes } = await startCluster()
  const requester = closeAfterTest(await connect({ servers: [urls[1]!, urls[2]!] }))
  const { child, printed } = run(silentResponder, urls[0]!)
  await eventually(() => printed.includes('ready'))
  const asked = requester.request('ask.price', 'a question', { timeoutMs: 60_000 })
  // This text shows that the lost links ended the request. The end of the node's grace period has another text.
  const message = expect.stringContaining('cannot be reached')
  const failed = expect(asked).rejects.toMatchObject({ code: 'Connection', outcome: 'unknown', message })
  await eventually(() => printed.includes('a question'))

  await Promise.all([nodes[0]!.kill(), kill(child)])
  await failed
  await requester.respond('ask.#', () => 'an answer')
  await eventually(
    async () => (await requester.request('ask.price', 'again', { timeoutMs: 1_000 })).body === 'an answer',
  )
}, 120_000)

import { afterAll, beforeAll, expect, it } from 'vitest'
import { endpointOf, sqsAt, useCluster } from '../../adapters/sqs/cluster.ts'
import { freePorts } from '../../support/place.ts'
import { seeds } from '../seeds.ts'
import { badCalls, callBadly } from './bad-calls.ts'
import { changeVisibility, receive, remove, send, sendDuplicate, useOldHandle } from './messages.ts'
import { type Moto, startMoto } from './moto.ts'
import {
  changeTags,
  createAgain,
  createQueues,
  deleteQueues,
  getAttributes,
  list,
  purge,
  setAttributes,
} from './queues.ts'
import { Run } from './run.ts'
import { Side } from './side.ts'

const STEPS = 50

const weights: [number, (run: Run) => Promise<unknown>][] = [
  [7, send],
  [2, sendDuplicate],
  [7, receive],
  [3, remove],
  [6, changeVisibility],
  [3, useOldHandle],
  [4, getAttributes],
  [3, callBadly],
  [1, setAttributes],
  [1, createAgain],
  [1, changeTags],
  [1, list],
  [1, purge],
]
const steps = weights.flatMap(([weight, step]) => Array.from({ length: weight }, () => step))

const mesh = useCluster(1, { sqs: { listen: '127.0.0.1:0', encryptedVolumes: true } })
let moto: Moto

beforeAll(async () => {
  moto = await startMoto((await freePorts(1))[0]!)
}, 360_000)

afterAll(() => moto?.close())

async function start(seed: number): Promise<Run> {
  const run = new Run(seed, new Side(sqsAt(moto.endpoint)), new Side(sqsAt(endpointOf(mesh()))))
  await createQueues(run)
  return run
}

it.for([
  { kind: 'standard', seed: -1 },
  { kind: 'FIFO', seed: -2 },
])('every bad call on a $kind queue fails as expected', async ({ seed }) => {
  const run = await start(seed)
  const failures: string[] = []
  for (const call of badCalls(run)) {
    await callBadly(run, call).catch(({ message }) => failures.push(message.split('\n').slice(-2).join(' ')))
  }
  expect(failures).toEqual([])
  await deleteQueues(run)
})

// One at a time, since moto has no lock for its table of queues.
it.for(seeds(150))('meshmq answers as moto does, seed %i', async (seed) => {
  const run = await start(seed)
  for (let i = 0; i < STEPS; i++) await run.random.pick(steps)(run)
  await deleteQueues(run)
})

/**
 * Random trees of jobs, with a queue for each level. Every process creates flows and handles jobs, and some handlers
 * reject their job. check/flows/check.ts checks the history.
 */

import type { FlowJob, FlowMessage, MeshError } from '../../client/index.ts'
import { checkFlows, type Tree } from '../check/flows/check.ts'
import type { Json } from '../history.ts'
import type { Random } from '../random.ts'
import { completionOf } from '../workers/completion.ts'
import type { Workload } from '../workload.ts'
import { connectAll, declareAll } from './clients.ts'
import { DRAIN, Drainer } from './draining.ts'

const QUEUES = ['flows.roots', 'flows.branches', 'flows.leaves']
const DEAD = 'flows.dead'
/** The errors of `childResults` that show a bug. Others, such as a timeout, only make the job run again. */
const WRONG_CODES = ['Precondition', 'Remote', 'ResultOmitted']

type JobBody = Pick<Tree, 'job' | 'rejects'>

export const flows: Workload = {
  name: 'flows',
  about: 'trees of jobs: each parent runs only after its children, with their results, and none is stuck',
  concurrency: 4,
  rate: 20,
  minSuccesses: { flow: 50, run: 200, dead: 5 },
  livenessOperation: 'flow',

  async setup({ client }) {
    await declareAll(client, {
      [DEAD]: {},
      ...Object.fromEntries(QUEUES.map((queue) => [queue, { deadLetter: DEAD }])),
    })
  },

  generator({ random, concurrency }) {
    const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), sent: 0 }))
    return {
      next: (slot) => ({
        f: 'flow',
        value: drawTree(slots[slot]!.rng, `${slot + concurrency * slots[slot]!.sent++}`, 0),
      }),
      drain: () => [DRAIN],
    }
  },

  async open(context) {
    const { connectOptions, emit, process } = context
    const [client] = await connectAll(connectOptions)
    const record = (f: string, value: Json) => emit(`${process} worker`, f, value)
    try {
      const options = { prefetch: 20, concurrency: 20 }
      for (const queue of QUEUES) await client.queue<JobBody>(queue).consume((message) => run(message, record), options)
      await client.queue<JobBody>(DEAD).consume(({ body }) => record('dead', { job: body.job }), options)
    } catch (error) {
      await client.close()
      throw error
    }
    // A job in one queue releases a job in another, so each slot waits for all queues.
    const drainer = new Drainer({
      client,
      emit,
      context: { ...context, slot: 0, concurrency: 1 },
      prefix: 'flows.',
      hasConsumer: () => true,
    })
    const send = (tree: Tree) => client.flow(flowOf(tree, 0)).then(() => ({ type: 'ok' }) as const)
    return {
      invoke: ({ f, value }) => (f === 'flow' ? send(value as Tree) : drainer.drain()).catch(completionOf),
      close: () => client.close(),
    }
  },

  check: checkFlows,
}

function drawTree(rng: Random, job: string, depth: number): Tree {
  const length = depth === QUEUES.length - 1 ? 0 : rng.between(1 - depth, 3)
  const children = Array.from({ length }, (_, i) => drawTree(rng, `${job}.${i}`, depth + 1))
  return { job, rejects: rng.chance(0.05), continues: rng.chance(0.3), children }
}

function flowOf({ job, rejects, continues, children }: Tree, depth: number): FlowJob {
  return {
    queue: QUEUES[depth]!,
    body: { job, rejects },
    onChildFailure: continues ? 'continue' : 'fail',
    children: children.map((child) => flowOf(child, depth + 1)),
  }
}

async function run(message: FlowMessage<JobBody>, record: (f: string, value: Json) => Promise<void>): Promise<string> {
  const { job, rejects } = message.body
  const results = await message.childResults<string | undefined>().then(
    (all) => all.map((each) => each ?? null),
    (error: MeshError) => (WRONG_CODES.includes(error.code) ? error.message : Promise.reject(error)),
  )
  const result = `${job} attempt ${message.attempt}`
  await record('run', { job, message: message.id, result, results })
  if (rejects) await message.reject()
  return result
}

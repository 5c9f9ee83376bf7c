/**
 * Random trees of jobs, with a queue for each level. Every process creates flows and handles jobs, and some handlers
 * reject their job. Some trees are repaired: their jobs fail at first, and an operation resumes, redrives or cancels
 * them. check/flows/check.ts checks the history.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, FlowJob, FlowMessage, MeshError } from '../../client/index.ts'
import { checkFlows, type Tree } from '../check/flows/check.ts'
import type { Completion, Json, Operation } from '../history.ts'
import type { Random } from '../random.ts'
import { completionOf } from '../workers/completion.ts'
import type { Workload } from '../workload.ts'
import { connectClient, declareAll } from './clients.ts'
import { DRAIN, Drainer } from './draining.ts'

const QUEUES = ['flows.roots', 'flows.branches', 'flows.leaves']
const DEAD = 'flows.dead'
/** The queues of the trees that are repaired, and their dead-letter queue, which has no consumer. */
const REPAIRED = QUEUES.map((queue) => `${queue}.repaired`)
const HELD = 'flows.held'
/** The leaves of a tree that is to be cancelled fail this often, so that the tree also ends if the cancellation fails. */
const FAILED_ATTEMPTS = 10
const RETRY_MS = 200
/** The errors of `childResults` that show a bug. Others, such as a timeout, only make the job run again. */
const WRONG_CODES = ['Precondition', 'Remote', 'ResultOmitted']

type JobBody = Pick<Tree, 'job' | 'rejects' | 'repair'> & { readonly isLeaf: boolean }

export const flows: Workload = {
  name: 'flows',
  about:
    'trees of jobs: each parent runs only after its children, with their results, and none is stuck, through resumes, redrives and cancels',
  concurrency: 4,
  rate: 20,
  minSuccesses: { flow: 50, run: 200, dead: 5, resume: 2, redrive: 2, cancel: 2 },
  livenessOperation: 'flow',

  async setup({ client }) {
    await declareAll(client, {
      [DEAD]: {},
      [HELD]: {},
      ...Object.fromEntries(REPAIRED.map((queue) => [queue, { deadLetter: HELD }])),
      ...Object.fromEntries(QUEUES.map((queue) => [queue, { deadLetter: DEAD }])),
    })
  },

  generator({ random, concurrency }) {
    const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), sent: 0 }))
    const repairs = slots.map((): Operation[] => [])
    return {
      next(slot) {
        const { rng } = slots[slot]!
        if (repairs[slot]!.length > 0 && rng.chance(0.6)) return repairs[slot]!.shift()!
        const repair = rng.chance(0.3) ? rng.pick(['resume', 'redrive', 'cancel'] as const) : undefined
        const tree = drawTree(rng, `${slot + concurrency * slots[slot]!.sent++}`, 0, repair)
        if (repair !== undefined) repairs[slot]!.push({ f: repair, value: { job: tree.job } })
        return { f: 'flow', value: tree }
      },
      drain: () => [DRAIN],
    }
  },

  async open(context) {
    const { emit, process } = context
    const client = await connectClient(context)
    const record = (f: string, value: Json) => emit(`${process} worker`, f, value)
    try {
      const options = { prefetch: 20, concurrency: 20 }
      for (const queue of [...QUEUES, ...REPAIRED])
        await client.queue<JobBody>(queue).consume((message) => run(message, record), options)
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
    const perform = async ({ f, value }: Operation): Promise<Completion> => {
      if (f === DRAIN.f) return await whileRedriving(client, drainer.drain())
      const [roots, root] = [client.queue(REPAIRED[0]!), { dedupId: (value as Tree).job }]
      if (f === 'cancel') return { type: 'ok', value: { job: root.dedupId, removed: await roots.remove(root) } }
      if (f === 'flow') await client.flow({ ...flowOf(value as Tree, 0), ...((value as Tree).repair && root) })
      else await (f === 'resume' ? roots.resumeFlow(root) : client.queue(HELD).redrive())
      return { type: 'ok' }
    }
    return {
      invoke: (operation) => perform(operation).catch(completionOf),
      close: () => client.close(),
    }
  },

  check: checkFlows,
}

/** Returns the dead letters of the trees whose repair has failed, until the drain ends. */
async function whileRedriving(client: Client, draining: Promise<Completion>): Promise<Completion> {
  for (;;) {
    const completion = await Promise.race([draining, sleep(RETRY_MS)])
    if (completion !== undefined) return completion
    await client.queue(HELD).redrive()
  }
}

function drawTree(rng: Random, job: string, depth: number, repair: Tree['repair']): Tree {
  const length = depth === QUEUES.length - 1 ? 0 : rng.between(1 - depth, 3)
  const children = Array.from({ length }, (_, i) => drawTree(rng, `${job}.${i}`, depth + 1, repair))
  if (repair !== undefined) return { job, rejects: false, continues: false, children, repair }
  return { job, rejects: rng.chance(0.05), continues: rng.chance(0.3), children }
}

function flowOf({ job, rejects, continues, children, repair }: Tree, depth: number): FlowJob {
  return {
    queue: (repair === undefined ? QUEUES : REPAIRED)[depth]!,
    body: { job, rejects, repair, isLeaf: children.length === 0 },
    onChildFailure: continues ? 'continue' : 'fail',
    children: children.map((child) => flowOf(child, depth + 1)),
  }
}

async function run(message: FlowMessage<JobBody>, record: (f: string, value: Json) => Promise<void>): Promise<string> {
  const { job, rejects, repair, isLeaf } = message.body
  // A leaf that is to be resumed or redriven fails twice, so that its parents also return in vain.
  const rejections = message.deadLetters[0]?.count ?? 0
  const results = await message.childResults<string | undefined>().then(
    (all) => all.map((each) => each ?? null),
    (error: MeshError) => (WRONG_CODES.includes(error.code) ? error.message : Promise.reject(error)),
  )
  const result = `${job} attempt ${rejections}.${message.attempt}`
  await record('run', { job, message: message.id, result, results })
  if (rejects || (isLeaf && repair && repair !== 'cancel' && rejections < 2)) await message.reject()
  else if (isLeaf && repair === 'cancel' && message.attempt <= FAILED_ATTEMPTS)
    await message.nack({ delayMs: RETRY_MS })
  return result
}

/**
 * The procedures for failed flows: resume, redrive, move and cancel, each perhaps repeated, interrupted, or applied to the
 * parent alone. A worker checks that no parent runs before its child has completed.
 */
import type { FlowJob, FlowMessage } from '../../../client/index.ts'
import { Violation } from '../../simulation/violation.ts'
import { SUCCEEDS } from './simulation.ts'
import type { World } from './world.ts'

const [DEAD, SPARE] = ['steps.dead', 'steps.spare']
/** The steps of an order, from the root to the leaf. A redrive visits their queues in this order, the parents first. */
const STEPS = ['steps.a-mail', 'steps.b-ship', 'steps.c-charge']
const ORDERS = 4

interface Order {
  readonly dedupId: string
  /** The leaf is rejected until the operator has fixed the cause. It is retried without end if `isDown` is set. */
  isFixed: boolean
  isDown: boolean
  /** The steps whose handlers have returned. */
  readonly done: Set<number>
  id?: string
}

export async function operateFlows(world: World): Promise<void> {
  const { random, production } = world
  const { client } = production
  const [dead, roots] = [client.queue(DEAD), client.queue(STEPS[0]!)]
  const orders = Array.from({ length: ORDERS }, (_, i): Order => {
    return { dedupId: `order ${i}`, isFixed: false, isDown: random.chance(0.3), done: new Set() }
  })
  const work = async (message: FlowMessage<[order: number, step: number]>) => {
    const [order, step] = [orders[message.body[0]]!, message.body[1]]
    const isLeaf = step === STEPS.length - 1
    if (!isLeaf && !order.done.has(step + 1))
      world.failures[0]!.push(
        new Violation('no parent runs before its children have completed', `${order.dedupId}, step ${step}`),
      )
    if (isLeaf && order.isDown) {
      // The attempt takes a while, so that a cancellation often finds the job running.
      await world.pause(600)
      return await message.nack({ delayMs: 300 })
    }
    if (isLeaf && !order.isFixed) return await message.reject()
    order.done.add(step)
  }
  await world.retry(SUCCEEDS, async () => {
    await dead.declare()
    for (const name of [...STEPS, SPARE]) await client.queue(name).declare({ deadLetter: DEAD })
  })
  for (const name of [...STEPS, SPARE])
    await world.retry(SUCCEEDS, () => client.queue<[number, number]>(name).consume(work))
  for (const [i, order] of orders.entries()) {
    const jobOf = (step: number): FlowJob => ({
      queue: STEPS[step]!,
      body: [i, step],
      children: step + 1 < STEPS.length ? [jobOf(step + 1)] : [],
    })
    order.id = (
      await world.retry(SUCCEEDS, () => client.flow({ ...jobOf(0), dedupId: order.dedupId, dedupMs: 3_600_000 }))
    ).id
  }

  const rate = () => (random.chance(0.5) ? { perSecond: 2 } : {})
  const procedures = {
    flowResumes: ({ id }: Order) => roots.resumeFlow(id!),
    flowRedrives: () => dead.redrive(rate()),
    flowMoves: () => dead.move({ to: SPARE, ...rate() }),
    parentsRedrivenAlone: ({ id }: Order) => dead.redrive(random.chance(0.5) ? { ids: [id!] } : { origin: STEPS[1] }),
    interruptedRedrives() {
      const stop = new AbortController()
      return dead.redrive({ perSecond: 1, signal: stop.signal, onProgress: () => stop.abort() })
    },
  }
  for (let step = 0; step < 8; step++, await world.pause(1_500)) {
    const [order, name] = [random.pick(orders), random.pick(Object.keys(procedures)) as keyof typeof procedures]
    order.isFixed ||= random.chance(0.3)
    world.note(name, order.dedupId)
    await world.attempt<unknown>(() => procedures[name](order))
  }
  for (const order of orders) {
    if (!order.isDown) continue
    world.note('flowCancels', order.dedupId)
    await world.retry(SUCCEEDS, () => roots.remove(order.id!, { abortRunning: random.chance(0.3) }))
  }
  for (const order of orders) order.isFixed = true
  await world.until('a flow ends when it is resumed or cancelled', async () => {
    await dead.redrive()
    const left = (await client.admin.limits()).find(({ name }) => name === 'flowJobs')!.used
    const open = orders.filter(({ isDown, done }) => !isDown && !done.has(0)).map(({ dedupId }) => dedupId)
    return (left > 0 || open.length > 0) && `${left} jobs are left; not completed: ${open.join()}`
  })
}

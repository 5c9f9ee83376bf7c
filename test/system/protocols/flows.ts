/** A client that creates flows and works on their jobs. The audit finds each confirmed parent that never becomes ready. */
import type { Message } from '../../../client/index.ts'
import { Violation } from '../../simulation/violation.ts'
import type { History } from './history.ts'
import { once, type Role, several } from './role.ts'

const CHILDREN = 'pages'
const PARENTS = 'reports'

export const flowWorker: Role = ({ sdk, history, random, create }) => {
  const declare = once(async () => {
    // The audit drains the queues in this order.
    for (const name of [CHILDREN, PARENTS]) {
      await sdk.queue(name).declare()
      history.queues.add(name)
    }
  })
  const createFlow = async () => {
    const [parent, children] = [create(PARENTS)[0]!, create(...several(random, 3, [CHILDREN]))]
    parent.children = children
    history.atomic.push([parent, ...children])
    await sdk.flow({
      queue: PARENTS,
      body: parent.body,
      children: children.map(({ body }) => ({ queue: CHILDREN, body })),
    })
    history.confirm([parent, ...children])
  }
  return async () => {
    await declare()
    await createFlow()
    for (const name of [CHILDREN, PARENTS]) {
      const since = history.time
      for (const message of await sdk
        .queue(name)
        .receive({ max: 4, waitMs: 0, visibilityTimeoutMs: 1_000, autoExtend: false })) {
        const job = history.receive(message.body, since)
        await checkChildren(history, message)
        if (random.chance(0.2)) continue
        job.mayBeRemoved = true
        await message.ack({ result: job.id })
      }
    }
  }
}

async function checkChildren(history: History, message: Message): Promise<void> {
  const { id, children } = history.read(message.body)
  if (children === undefined) return
  if (children.some(({ mayBeRemoved }) => !mayBeRemoved)) throw new Violation('a parent runs after its children', id)
  const results = await message.childResults!()
  if (results.join() !== children.map((child) => child.id).join())
    throw new Violation("a parent gets its children's results in order", `${id} has ${results}`)
  history.counts.flowParents++
}

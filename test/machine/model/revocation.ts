/** How the reference model ends the consumers and subscriptions that have become forbidden. */

import { removeBindings } from './exchanges.ts'
import { isFedByDenied, isStreamDenied, passesDenied } from './permissions.ts'
import { nameOf } from './principals.ts'
import { mayUse } from './queue-use.ts'
import { endConsumer } from './queues.ts'
import { ANY_TEXT, type ModelConsumer, type ModelQueue, type ModelState, type ModelStream, matches } from './state.ts'

/** A new stream cuts the exclusive queues that its topic reaches directly, if it is denied to their owners. */
export function streamAppeared(model: ModelState, { name, maxBytes }: ModelStream): void {
  const isOfTopic = (pattern: string) => matches(pattern.split('.'), name.split('.'))
  for (const queue of model.queues.filter(({ owner }) => owner && isStreamDenied(model, owner, 'read', name))) {
    const patterns = [...queue.patterns].filter(isOfTopic)
    const bindings = model.bindings.filter(
      ({ from, to, key }) => from === 'amq.topic' && to === `#${queue.name}` && isOfTopic(key),
    )
    if (maxBytes > 0 || patterns.length + bindings.length === 0) continue
    for (const pattern of patterns) queue.patterns.delete(pattern)
    removeBindings(model, (way) => bindings.includes(way))
    cancelForbidden(model, consumersOf(model, queue), [queue])
  }
}

/** A binding to a denied stream closes a shared queue to the user, and is removed from the user's exclusive queue. */
export function endDeniedReads(model: ModelState, queue: ModelQueue): void {
  const { owner, name } = queue
  const cut = model.bindings.filter(
    ({ from, to, key }) => owner && to === `#${name}` && passesDenied(model, owner, from, key),
  )
  if (cut.length > 0) {
    removeBindings(model, (way) => cut.includes(way))
    cancelForbidden(model, consumersOf(model, queue), [queue])
  }
  const isDenied = (user: string) => isFedByDenied(model, { user }, queue.name)
  const movers = model.redrives.filter((each) => each.queue === queue && !each.isDone).map(({ author = '' }) => author)
  cancelForbidden(
    model,
    consumersOf(model, queue).filter(({ session }) => isDenied(session.user)),
    [],
  )
  for (const user of movers.filter(isDenied)) stopForbiddenTransfers(model, user)
}

export function stopForbiddenTransfers(model: ModelState, principal: string): void {
  for (const redrive of model.redrives.filter(
    ({ author, isDone }) => nameOf(author) === nameOf(principal) && !isDone,
  )) {
    const user = redrive.author!
    const isOfAll = redrive.user === undefined
    const target = redrive.to?.name ?? (isOfAll ? redrive.origin : undefined)
    const closed =
      isOfAll && !mayUse(model, { user }, 'read', redrive.queue.name)
        ? redrive.queue.name
        : target !== undefined && !mayUse(model, { user }, 'write', target) && target
    if (closed) Object.assign(redrive, { isDone: true, stoppedBy: { queue: closed, reason: 'forbidden' } })
  }
}

export function consumersOf(model: ModelState, queue: ModelQueue): ModelConsumer[] {
  return model.consumers.filter((each) => each.queue === queue)
}

export function cancelForbidden(
  model: ModelState,
  consumers: readonly ModelConsumer[],
  cut: readonly ModelQueue[],
): void {
  for (const consumer of consumers) {
    const { id, session, queue } = consumer
    if (!model.consumers.includes(consumer)) continue
    if (mayUse(model, session, 'read', queue.name) && !cut.includes(queue)) continue
    if (session.to !== undefined) {
      model.expected.push({ type: 'cancelled', to: session.to, consumer: id, reason: ANY_TEXT })
    }
    endConsumer(model, consumer)
  }
}

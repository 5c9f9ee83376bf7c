/**
 * The redrive policy of a subscription: its dead-letter queue gets the messages while the subscription is suspended,
 * which means that the subscribed queue does not exist.
 */
import { invalidParameter } from '../codec/errors.ts'
import type { Call } from '../operation.ts'
import { checkPermission, isFifo, mayUse } from '../queues/names.ts'
import type { Stored } from '../queues/stored.ts'
import { identityOf, redriveKeyOf } from '../subscription-identity.ts'
import { checkEndpoint } from './endpoint.ts'
import { ignoreNotFound, limitAs } from './errors.ts'
import { argumentsOf, deadLetterQueueIn, REDRIVE_OF, subscribersOf } from './subscribers.ts'

export function checkRedrivePolicy(call: Call, topic: string, queue: string, stored: Stored): void {
  if ((stored.get('RedrivePolicy') ?? '{}') === '{}') return
  const target = deadLetterQueueIn(stored)
  if (target === undefined)
    throw invalidParameter('The deadLetterTargetArn of RedrivePolicy must be the ARN of a queue.')
  if (isFifo(queue) && !isFifo(target))
    throw invalidParameter('The RedrivePolicy for a FIFO queue must name a FIFO queue.')
  for (const need of ['configure', 'write'] as const) checkPermission(call, target, need)
  checkEndpoint(call, topic, target)
}

/**
 * Binds the dead-letter queue that the redrive policy of this queue's subscription names, and unbinds former
 * dead-letter queues. Queues for which the caller lacks permission are skipped. Call it after each change of the
 * subscription. It is idempotent, so a retry completes a failed call.
 */
export async function updateRedriveBindings(call: Call, topic: string, queue: string): Promise<void> {
  const { id } = identityOf(topic, queue)
  const wanted = () => subscribersOf(call, topic).subscriptions.get(id)?.deadLetterQueue
  for (const { to, key, arguments: values } of subscribersOf(call, topic).redriveBindings.get(queue) ?? []) {
    if (to.name === wanted() || !mayUse(call, to.name, 'configure')) continue
    await call.client
      .command({ type: 'unbindExchange', exchange: topic, queue: to.name, key, arguments: values })
      .catch(ignoreNotFound)
  }
  // Read the redrive policy again, and bind its dead-letter queue only after the old ones are unbound. A concurrent
  // request may have changed the policy to a queue that was just unbound, and that binding must be restored.
  const target = wanted()
  if (target === undefined || !mayUse(call, target, 'configure') || !mayUse(call, target, 'write')) return
  const binding = { key: redriveKeyOf(topic, queue, target), arguments: argumentsOf(new Map([[REDRIVE_OF, queue]])) }
  await call.client
    .command({ type: 'bindExchange', exchange: topic, queue: target, ...binding })
    .catch(limitAs('SubscriptionLimitExceeded'))
}

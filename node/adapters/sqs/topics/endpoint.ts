/** The rules for a queue that gets the messages of a topic. */
import { featureVersions } from '../../../../wire/features.ts'
import { checkQueueName } from '../../../../wire/model/name-checks.ts'
import { invalidParameter, quoted } from '../codec/errors.ts'
import type { Call } from '../operation.ts'
import { checkPermission, isFifo } from '../queues/names.ts'

/** Whether the active machine version supports suspended subscriptions, whose subscribed queue does not exist. */
export function suspendsSubscriptions({ host }: Call): boolean {
  return host.publicFacts.version >= featureVersions.suspendedBindings
}

export function checkEndpoint(call: Call, topic: string, queue: string): void {
  checkPermission(call, queue)
  checkQueueName(queue)
  if (call.host.publicFacts.kindOf(queue) === 'stream')
    throw invalidParameter(`${quoted(queue)} is a stream, not a queue.`)
  if (isFifo(queue) && !isFifo(topic))
    throw invalidParameter('A FIFO queue can subscribe only to a FIFO topic, not to a standard SNS topic.')
}

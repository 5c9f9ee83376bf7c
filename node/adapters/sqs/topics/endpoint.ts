/** The rules for a queue that gets the messages of a topic. */
import { checkQueueName } from '../../../../wire/model/name-checks.ts'
import { invalidParameter, quoted } from '../codec/errors.ts'
import type { Call } from '../operation.ts'
import { checkPermission, isFifo } from '../queues/names.ts'

export function checkEndpoint(call: Call, topic: string, queue: string): void {
  checkPermission(call, queue)
  checkQueueName(queue)
  if (call.host.publicFacts.kindOf(queue) === 'stream')
    throw invalidParameter(`${quoted(queue)} is a stream, not a queue.`)
  if (isFifo(queue) && !isFifo(topic))
    throw invalidParameter('A FIFO queue can subscribe only to a FIFO topic, not to a standard SNS topic.')
}

/** Calls that must fail and change nothing. */
import { withIds } from './messages.ts'
import type { Run } from './run.ts'
import type { Operation } from './side.ts'

/** With an error, the call is a listed difference: moto takes it, or fails in another way. */
type BadCall = readonly [operation: Operation, input: object, error?: string | undefined]

const INVALID = 'InvalidParameterValue'

export function badCalls(run: Run): BadCall[] {
  const valid = { MessageBody: 'bad', ...(run.isFifo && { MessageGroupId: 'a', MessageDeduplicationId: 'bad' }) }
  const send = (changes: object, error?: string): BadCall => ['sendMessage', { ...valid, ...changes }, error]
  const attribute = (name: string, DataType: string, StringValue: string, error?: string) =>
    send({ MessageAttributes: { [name]: { DataType, StringValue } } }, error)
  const set = (Attributes: object, error?: string): BadCall => ['setQueueAttributes', { Attributes }, error]
  const redrive = (policy: object, error?: string) => set({ RedrivePolicy: JSON.stringify(policy) }, error)
  const create = (name: string, Attributes: object, error?: string): BadCall => {
    return ['createQueue', { QueueName: run.prefix + name, Attributes }, error]
  }
  const many = <T>(count: number, item: (i: number) => T) => Array.from({ length: count }, (_, i) => item(i))
  const absent = { QueueUrl: run.url('absent') }
  const handle = { ReceiptHandle: 'nonsense', VisibilityTimeout: 0 }
  const text = { DataType: 'String', StringValue: 'x'.repeat(600_000) }
  const twice = (entry: object) => withIds([0, 1].map(() => ({ ...entry, Id: 'same' })))
  return [
    ...(['receiveMessage', 'purgeQueue', 'listQueueTags', 'getQueueAttributes', 'deleteQueue'] as const).map(
      (operation): BadCall => [operation, absent],
    ),
    send(absent),
    ['deleteMessage', { ...absent, ...handle }],
    ['tagQueue', { ...absent, Tags: { a: 'b' } }],
    ['setQueueAttributes', { ...absent, Attributes: { DelaySeconds: '1' } }],

    create('a b', {}),
    create('a.b', {}),
    create('x'.repeat(80), {}),
    create('plain', { FifoQueue: 'true' }),
    create('small', { MaximumMessageSize: '1023' }),
    create('plain.fifo', {}, INVALID),
    create('unknown', { Colour: 'red' }, 'InvalidAttributeName'),
    ['getQueueAttributes', { AttributeNames: ['Colour'] }],
    set({ VisibilityTimeout: '43201' }, 'InvalidAttributeValue'),
    set({ MessageRetentionPeriod: '59' }, 'InvalidAttributeValue'),
    set({ DelaySeconds: 'soon' }, 'InvalidAttributeValue'),
    redrive({ deadLetterTargetArn: run.arn('absent'), maxReceiveCount: 1 }, INVALID),
    redrive({ deadLetterTargetArn: run.arn('other', !run.isFifo), maxReceiveCount: 1 }, INVALID),
    create('source', { RedrivePolicy: '{"maxReceiveCount":1}' }),
    ['tagQueue', { Tags: {} }],
    ['tagQueue', { Tags: Object.fromEntries(many(51, (i) => [`t${i}`, ''])) }],
    ['untagQueue', { TagKeys: [] }],

    send({ DelaySeconds: 901 }),
    send({ MessageBody: 'x'.repeat(2 ** 20 + 1) }),
    send({ DelaySeconds: -1 }, INVALID),
    send({ MessageBody: '' }, 'MissingParameter'),
    send({ MessageBody: '\0' }, 'InvalidMessageContents'),
    send({ MessageGroupId: 'x'.repeat(129) }, INVALID),
    ...(run.isFifo
      ? [send({ MessageGroupId: undefined }), send({ DelaySeconds: 1 })]
      : [send({ MessageDeduplicationId: 'a' }, INVALID)]),
    ...(run.attributes.ContentBasedDeduplication === 'false' ? [send({ MessageDeduplicationId: undefined })] : []),
    attribute('a', 'Text', 'x'),
    attribute('a', '', 'x'),
    attribute('AWS.a', 'String', 'x', INVALID),
    attribute('a..b', 'String', 'x', INVALID),
    attribute('a', 'String', '', INVALID),

    ['receiveMessage', { MaxNumberOfMessages: 0 }],
    ['receiveMessage', { MaxNumberOfMessages: 11 }],
    ['receiveMessage', { WaitTimeSeconds: 21 }],
    ['receiveMessage', { WaitTimeSeconds: -1 }],
    ['receiveMessage', { VisibilityTimeout: 43_201 }],
    ['deleteMessage', handle],
    ['changeMessageVisibility', handle],
    ['changeMessageVisibility', { ...handle, VisibilityTimeout: 43_201 }],

    ['sendMessageBatch', withIds([])],
    ['sendMessageBatch', withIds(many(11, () => valid))],
    ['sendMessageBatch', twice(valid)],
    ['sendMessageBatch', withIds([{ ...valid, Id: 'a.b' }])],
    ['sendMessageBatch', withIds(many(2, () => ({ ...valid, MessageBody: text.StringValue })))],
    ['sendMessageBatch', withIds(many(2, () => ({ ...valid, MessageAttributes: { text } }))), 'BatchRequestTooLong'],
    ['sendMessageBatch', withIds([{ ...valid, MessageAttributes: { a: { DataType: 'Text' } } }]), `entry: ${INVALID}`],
    ['deleteMessageBatch', withIds([])],
    ['deleteMessageBatch', twice(handle)],
    ['deleteMessageBatch', withIds([{ ...handle, Id: 'a.b' }]), 'InvalidBatchEntryId'],
    ['deleteMessageBatch', withIds(many(11, () => handle)), 'TooManyEntriesInBatchRequest'],
    ['changeMessageVisibilityBatch', withIds([{ ...handle, VisibilityTimeout: 43_201 }])],
    ['changeMessageVisibilityBatch', withIds([]), 'EmptyBatchRequest'],
    ['changeMessageVisibilityBatch', twice(handle), 'BatchEntryIdsNotDistinct'],
  ]
}

export async function callBadly(run: Run, [operation, input, error] = run.random.pick(badCalls(run))): Promise<void> {
  if (error === undefined) await run.both(operation, input)
  else await run.onlyMeshmq(operation, input, error)
}

/** The clients of SQS and SNS: a sender, a publisher, and receivers that delete their messages in time, late, or never. */
import type { Client } from '../../../client/index.ts'
import { readId } from '../../../client/queue/find.ts'
import { RawClient } from '../../../client/raw/index.ts'
import type { Written } from './history.ts'
import { type Context, JOBS, once, type Role, several } from './role.ts'

/** Only SQS receives from this queue, so a late delete is final there. It has a dead-letter queue. */
const TASKS = 'tasks'
const FAILED_TASKS = 'failed-tasks'
const FIFO = 'tasks.fifo'
export const VISIBILITY_SECONDS_MAX = 2

const redrivePolicy = { deadLetterTargetArn: `arn:aws:sqs:us-east-1:000000000000:${FAILED_TASKS}`, maxReceiveCount: 2 }

export async function createQueue({ sqs, history }: Context, QueueName: string, Attributes = {}): Promise<void> {
  history.queues.add(QueueName)
  await sqs.use((client) => client.call('CreateQueue', { QueueName, Attributes }))
}

async function createQueues(context: Context): Promise<void> {
  await createQueue(context, JOBS)
  await createQueue(context, FAILED_TASKS)
  await createQueue(context, TASKS, { RedrivePolicy: JSON.stringify(redrivePolicy) })
  await createQueue(context, FIFO, { FifoQueue: 'true', ContentBasedDeduplication: 'true' })
}

export async function sendWithSqs(context: Context, messages: readonly Written[]): Promise<void> {
  const { sqs, sdk, history, random } = context
  const QueueUrl = messages[0]!.target
  const Entries = messages.map(({ body }, i) => {
    return { Id: `${i}`, MessageBody: body, ...(QueueUrl === FIFO && { MessageGroupId: random.pick(['a', 'b']) }) }
  })
  const { Successful = [] } = await sqs.use((client) =>
    client.call<{ Successful?: { Id: string; MessageId: string }[] }>('SendMessageBatch', { QueueUrl, Entries }),
  )
  history.confirm(Successful.map(({ Id }) => messages[Number(Id)]!))
  for (const { Id, MessageId } of Successful) history.saw(idOf(MessageId, sdk), messages[Number(Id)]!)
  history.counts.sqsSends += Successful.length
}

function idOf(uuid: string, sdk: Client): string {
  const { idPrefix } = RawClient.of(sdk)
  const { session, sequence } = readId(uuid, idPrefix)
  return `${idPrefix}${session}-${sequence}`
}

export const sqsSender: Role = (context) => {
  const { random, create } = context
  const declare = once(() => createQueues(context))
  return async () => {
    await declare()
    await sendWithSqs(context, create(...several(random, 3, [random.pick([JOBS, TASKS, FIFO])])))
  }
}

/** Each subscription has a filter that selects the messages for its queue. So a copy in another queue is a violation. */
export const snsPublisher: Role = (context) => {
  const { sqs, history, random, create } = context
  const [queues, TopicArn] = [[JOBS, TASKS], 'arn:aws:sns:us-east-1:000000000000:notices']
  const declare = once(async () => {
    await createQueues(context)
    await sqs.use((client) => client.query('CreateTopic', { Name: 'notices' }))
    for (const queue of queues) {
      const subscription = {
        TopicArn,
        Protocol: 'sqs',
        Endpoint: `arn:aws:sqs:us-east-1:000000000000:${queue}`,
        'Attributes.entry.1.key': 'RawMessageDelivery',
        'Attributes.entry.1.value': 'true',
        'Attributes.entry.2.key': 'FilterPolicy',
        'Attributes.entry.2.value': JSON.stringify({ queue: [queue] }),
      }
      await sqs.use((client) => client.query('Subscribe', subscription))
    }
  })
  return async () => {
    await declare()
    const messages = create(...several(random, 3, queues))
    const entries = messages.flatMap(({ body, target }, i) => {
      const fields = {
        Id: `${i}`,
        Message: body,
        ...(random.chance(0.5) && { MessageGroupId: 'a' }),
        'MessageAttributes.entry.1.Name': 'queue',
        'MessageAttributes.entry.1.Value.DataType': 'String',
        'MessageAttributes.entry.1.Value.StringValue': target,
      }
      return Object.entries(fields).map(([name, value]) => [
        `PublishBatchRequestEntries.member.${i + 1}.${name}`,
        value,
      ])
    })
    const { Successful } = await sqs.use((client) =>
      client.query<{ Successful: { Id: string }[] }>('PublishBatch', { TopicArn, ...Object.fromEntries(entries) }),
    )
    history.confirm(Successful.map(({ Id }) => messages[Number(Id)]!))
    history.counts.snsPublishes += Successful.length
  }
}

interface Receipt {
  readonly handle: { readonly QueueUrl: string; readonly ReceiptHandle: string }
  readonly message: Written
  /** Whether a confirmed delete with this handle removes the message, however late it is. */
  readonly isFinal: boolean
}

export const sqsReceiver: Role = (context) => {
  const { sqs, history, random } = context
  const declare = once(() => createQueues(context))
  const kept: { readonly receipt: Receipt; readonly untilMs: number }[] = []
  const remove = async ({ handle, message, isFinal }: Receipt) => {
    message.mayBeRemoved = true
    await sqs.use((client) => client.call('DeleteMessage', handle))
    if (isFinal) history.removed(message)
  }
  return async () => {
    await declare()
    while (kept.length > 0 && kept[0]!.untilMs < Date.now()) {
      await remove(kept.shift()!.receipt)
      history.counts.lateDeletes++
    }
    const QueueUrl = random.pick([JOBS, TASKS, TASKS, FIFO])
    const [since, isFinal] = [history.time, QueueUrl === TASKS]
    const request = {
      QueueUrl,
      MaxNumberOfMessages: random.pick([1, 4]),
      VisibilityTimeout: random.pick([0, 1, 1]),
      WaitTimeSeconds: random.pick([0, 0, 1]),
    }
    const { Messages = [] } = await sqs.use((client) =>
      client.call<{ Messages?: { Body: string; ReceiptHandle: string }[] }>('ReceiveMessage', request),
    )
    // A receipt handle is valid at every node.
    if (random.chance(0.2)) sqs.close()
    for (const { Body, ReceiptHandle } of Messages) {
      const receipt = { handle: { QueueUrl, ReceiptHandle }, message: history.receive(Body, since), isFinal }
      history.counts.sqsReceives++
      const action = random.pick(['delete', 'deleteLate', 'change', 'abandon'])
      if (action === 'delete') await remove(receipt)
      else if (action === 'deleteLate') kept.push({ receipt, untilMs: Date.now() + 1_100 })
      else if (action === 'change') {
        const change = { ...receipt.handle, VisibilityTimeout: random.pick([0, VISIBILITY_SECONDS_MAX]) }
        await sqs.use((client) => client.call('ChangeMessageVisibility', change))
      }
    }
  }
}

/** The clients of SQS: a sender, and receivers that delete their messages in time, late, or never. */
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

export async function sendWithSqs({ sqs, history, random }: Context, messages: readonly Written[]): Promise<void> {
  const QueueUrl = messages[0]!.target
  const Entries = messages.map(({ body }, i) => {
    return { Id: `${i}`, MessageBody: body, ...(QueueUrl === FIFO && { MessageGroupId: random.pick(['a', 'b']) }) }
  })
  const { Successful = [] } = await sqs.use((client) =>
    client.call<{ Successful?: { Id: string }[] }>('SendMessageBatch', { QueueUrl, Entries }),
  )
  history.confirm(Successful.map(({ Id }) => messages[Number(Id)]!))
  history.counts.sqsSends += Successful.length
}

export const sqsSender: Role = (context) => {
  const { random, create } = context
  const declare = once(() => createQueues(context))
  return async () => {
    await declare()
    await sendWithSqs(context, create(...several(random, 3, [random.pick([JOBS, TASKS, FIFO])])))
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
    const [since, isFinal] = [history.time, history.isUpgraded && QueueUrl === TASKS]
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

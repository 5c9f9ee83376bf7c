/** Steps that send, receive and settle messages. */
import { LONG_SECONDS, type Run, type Sent } from './run.ts'
import { labelOf } from './side.ts'

/** One receive can take all messages of the queue, so the answer does not depend on the server's choice. */
const MESSAGES_MAX = 10
const TEXTS = ['', 'é 😀', '<a b="c">&amp;</a>', '{"a":1}', '\t\r\n ', 'x'.repeat(900)]
const ATTRIBUTES = Object.entries({
  text: { DataType: 'String', StringValue: 'é <&>' },
  'a.number': { DataType: 'Number', StringValue: '-1.5' },
  'a.large': { DataType: 'Number.int', StringValue: '123456789012345678901234567890' },
  Bytes: { DataType: 'Binary', BinaryValue: Uint8Array.of(0, 255, 10) },
  'b-_': { DataType: 'Binary.png', BinaryValue: Uint8Array.of(65) },
  digits: { DataType: 'String.id', StringValue: '007' },
})
const ATTRIBUTE_NAMES = [['All'], ['All'], ['.*'], ['a.*'], ['text', 'Bytes', 'absent'], []]
/** The normalization needs these. */
const SYSTEM_NAMES = ['ApproximateReceiveCount', 'MessageGroupId', 'MessageDeduplicationId']
const TRACE = { AWSTraceHeader: { DataType: 'String', StringValue: 'Root=1-5759e988-bd862e3fe1be46a994272793' } }

export function withIds(entries: readonly object[]): { Entries: object[] } {
  return { Entries: entries.map((entry, i) => ({ Id: `e${i}`, ...entry })) }
}

function newMessage(run: Run): Sent['input'] {
  const { random, isFifo } = run
  const label = `m${run.messages.length}`
  const needsId = isFifo && (run.attributes.ContentBasedDeduplication !== 'true' || random.chance(0.3))
  const input = {
    MessageBody: `${label} ${random.pick(TEXTS)}`,
    ...(random.chance(0.5) && { MessageAttributes: Object.fromEntries(ATTRIBUTES.filter(() => random.chance(0.4))) }),
    ...((isFifo || random.chance(0.2)) && { MessageGroupId: random.pick(['a', 'a', 'b', 'c!~']) }),
    ...(needsId && { MessageDeduplicationId: `id-${label}` }),
    ...(!isFifo && random.chance(0.2) && { DelaySeconds: random.pick([0, 0, 900]) }),
  }
  run.messages.push({ label, input, receives: 0, state: 'ready' })
  return input
}

export async function send(run: Run): Promise<unknown> {
  const { random } = run
  const room = MESSAGES_MAX - run.inState('ready', 'inFlight').length
  if (room === 0) return await receive(run)
  if (random.chance(0.6)) {
    return await run.both('sendMessage', {
      ...newMessage(run),
      ...(random.chance(0.2) && { MessageSystemAttributes: TRACE }),
    })
  }
  const entries: object[] = Array.from({ length: 1 + random.below(Math.min(room, 4)) }, () => newMessage(run))
  if (random.chance(0.3)) entries.push(run.isFifo ? entries[0]! : { MessageBody: 'late', DelaySeconds: 901 })
  return await run.both('sendMessageBatch', withIds(entries))
}

export async function sendDuplicate(run: Run): Promise<unknown> {
  const remembered = run.messages.slice(run.sentBeforePurge)
  if (!run.isFifo || remembered.length === 0) return await send(run)
  const { input, state } = run.random.pick(remembered)
  const duplicate = { ...input, ...(input.MessageDeduplicationId && { MessageBody: 'another body' }) }
  if (state === 'ready' || state === 'inFlight') return await run.both('sendMessage', duplicate)
  return await run.onlyMeshmq('sendMessage', duplicate, undefined)
}

async function receiveFrom(run: Run, queue: string, VisibilityTimeout: number | undefined) {
  const { Messages = [] } = await run.both('receiveMessage', {
    QueueUrl: run.url(queue),
    MaxNumberOfMessages: MESSAGES_MAX,
    VisibilityTimeout,
    MessageAttributeNames: run.random.pick(ATTRIBUTE_NAMES),
    [run.random.pick(['AttributeNames', 'MessageSystemAttributeNames'])]: run.random.pick([['All'], SYSTEM_NAMES]),
  })
  return Messages
}

export async function receive(run: Run, mayBeZero = !run.isFifo): Promise<void> {
  const seconds = run.random.pick([undefined, LONG_SECONDS, mayBeZero ? 0 : LONG_SECONDS])
  const labels = (await receiveFrom(run, 'main', seconds)).map(({ Body }) => labelOf(Body))
  const received = run.messages.filter(({ label }) => labels.includes(label))
  for (const message of received) {
    message.receives++
    message.state = 'inFlight'
  }
  if (seconds === 0) await afterRelease(run, received)
}

/** moto moves a dead letter only at the next receive. */
async function afterRelease(run: Run, messages: readonly Sent[]): Promise<void> {
  for (const message of messages) message.state = message.receives < run.maxReceiveCount ? 'ready' : 'removed'
  if (messages.every(({ state }) => state === 'ready')) return
  await receive(run, false)
  const entries = (await receiveFrom(run, 'dead', LONG_SECONDS)).map(({ ReceiptHandle }) => ({ ReceiptHandle }))
  await run.both('deleteMessageBatch', { QueueUrl: run.url('dead'), ...withIds(entries) })
}

function handleOf({ label, receives }: Sent, age = 0): { ReceiptHandle: string } {
  return { ReceiptHandle: `${label}#${receives - age}` }
}

/** A batch may have an entry that fails. */
function settle(run: Run, operation: 'deleteMessage' | 'changeMessageVisibility', messages: Sent[], more = {}) {
  const entries = messages.map((message) => ({ ...handleOf(message), ...more }))
  if (entries.length === 1 && run.random.chance(0.7)) return run.both(operation, entries[0])
  if (entries.length < MESSAGES_MAX && run.random.chance(0.3)) entries.push({ ReceiptHandle: 'nonsense', ...more })
  return run.both(`${operation}Batch`, withIds(run.random.shuffled(entries)))
}

function some(run: Run, messages: readonly Sent[]): Sent[] {
  return run.random.shuffled(messages).slice(0, run.random.pick([1, 1, 2, MESSAGES_MAX]))
}

/** A standard queue also deletes a message whose visibility timeout has ended. */
export async function remove(run: Run): Promise<void> {
  const received = run.inState('inFlight', run.isFifo ? 'inFlight' : 'ready').filter(({ receives }) => receives > 0)
  if (received.length === 0) return await receive(run)
  const messages = some(run, received)
  await settle(run, 'deleteMessage', messages)
  for (const message of messages) message.state = 'deleted'
}

export async function changeVisibility(run: Run): Promise<void> {
  const inFlight = run.inState('inFlight')
  if (inFlight.length === 0) return await receive(run)
  const VisibilityTimeout = run.random.pick([0, 0, 0, 2 * LONG_SECONDS])
  const chosen = some(run, inFlight)
  // moto neither delivers nor dead-letters a message while a later one of its group is in flight.
  const isReleased = ({ input }: Sent) =>
    Number.isFinite(run.maxReceiveCount) || chosen.some((each) => each.input.MessageGroupId === input.MessageGroupId)
  const messages = run.isFifo ? inFlight.filter(isReleased) : chosen
  await settle(run, 'changeMessageVisibility', messages, { VisibilityTimeout })
  if (VisibilityTimeout === 0) await afterRelease(run, messages)
}

/** Uses a handle whose receive is over. */
export async function useOldHandle(run: Run): Promise<unknown> {
  const candidates = run.messages.filter(({ receives, state }) => receives > (state === 'inFlight' ? 1 : 0))
  if (candidates.length === 0) return await changeVisibility(run)
  const message = run.random.pick(candidates)
  const { state } = message
  const age = state === 'inFlight' ? 1 : run.random.below(message.receives)
  const handle = handleOf(message, age)
  const isGone = state === 'deleted' || state === 'removed'
  if (run.random.chance(0.4)) {
    const change = { ...handle, VisibilityTimeout: run.random.pick([0, LONG_SECONDS]) }
    const error = isGone ? 'InvalidParameterValue' : 'MessageNotInflight'
    if (isGone || run.isFifo) return await run.onlyMeshmq('changeMessageVisibility', change, error)
    await run.both('changeMessageVisibility', change)
    message.state = 'inFlight'
    return change.VisibilityTimeout === 0 && (await afterRelease(run, [message]))
  }
  if (state === 'removed') return await run.onlyMeshmq('deleteMessage', handle, undefined)
  if (run.isFifo && !isGone) return await run.onlyMeshmq('deleteMessage', handle, 'InvalidParameterValue')
  message.state = 'deleted'
  return await run.both('deleteMessage', handle)
}

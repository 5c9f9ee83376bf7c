/** Steps that create, change and read queues. */
import { LONG_SECONDS, type Run } from './run.ts'

const VALUES: Readonly<Record<string, readonly string[]>> = {
  VisibilityTimeout: [`${LONG_SECONDS}`, '43200'],
  MaximumMessageSize: ['2048', '1048576'],
  MessageRetentionPeriod: ['86400', '1209600'],
  ReceiveMessageWaitTimeSeconds: ['0'],
  KmsMasterKeyId: ['alias/key', ''],
}
const COUNTS = ['', 'NotVisible', 'Delayed'].map((end) => `ApproximateNumberOfMessages${end}`)
const TAG_KEYS = ['team', 'Team', 'a b:c/é']

function drawAttributes({ random, isFifo }: Run): Record<string, string> {
  const ofKind = isFifo ? { DeduplicationScope: ['queue'] } : { DelaySeconds: ['0', '0', '0', '900'] }
  const drawn = Object.entries({ ...VALUES, ...ofKind }).filter(() => random.chance(0.3))
  return Object.fromEntries(drawn.map(([name, values]) => [name, random.pick(values)]))
}

function drawTags({ random }: Run): Record<string, string> {
  return Object.fromEntries([0, 1].map(() => [random.pick(TAG_KEYS), random.pick(['', 'x', 'é y'])]))
}

export async function createQueues(run: Run): Promise<void> {
  const { random, isFifo } = run
  const kind = isFifo ? { FifoQueue: 'true', ContentBasedDeduplication: random.pick(['true', 'false']) } : {}
  await run.both('createQueue', { QueueName: run.name('dead'), Attributes: kind })
  await run.both('createQueue', { QueueName: run.name('other', !isFifo), Attributes: { FifoQueue: `${!isFifo}` } })
  Object.assign(run.attributes, { VisibilityTimeout: `${LONG_SECONDS}` }, kind, drawAttributes(run))
  const Attributes = { ...run.attributes, ...(random.chance(0.5) && drawRedrivePolicy(run)) }
  await run.both('createQueue', { QueueName: run.name(), Attributes, tags: random.pick([undefined, drawTags(run)]) })
}

function drawRedrivePolicy(run: Run): { RedrivePolicy: string } {
  run.maxReceiveCount = run.random.pick([1, 2, 2, 3, Number.POSITIVE_INFINITY])
  if (!Number.isFinite(run.maxReceiveCount)) return { RedrivePolicy: '' }
  const maxReceiveCount = run.random.pick([run.maxReceiveCount, `${run.maxReceiveCount}`])
  return { RedrivePolicy: JSON.stringify({ deadLetterTargetArn: run.arn('dead'), maxReceiveCount }) }
}

/** The same attributes succeed, and others fail. */
export async function createAgain(run: Run): Promise<void> {
  await run.both('createQueue', { QueueName: run.name(), Attributes: { ...run.attributes, ...drawAttributes(run) } })
}

export async function setAttributes(run: Run): Promise<void> {
  const Attributes = { ReceiveMessageWaitTimeSeconds: '0', ...drawAttributes(run) }
  Object.assign(run.attributes, Attributes)
  await run.both('setQueueAttributes', { Attributes })
}

export async function getAttributes(run: Run): Promise<void> {
  const AttributeNames = run.random.pick([['All'], ['All'], COUNTS, ['QueueArn', 'RedrivePolicy', 'Policy'], undefined])
  await run.both('getQueueAttributes', { QueueUrl: run.url(run.random.pick(['main', 'main', 'dead'])), AttributeNames })
}

/** The redrive policy changes only now, since the servers count receives against it at different moments. */
export async function purge(run: Run): Promise<void> {
  await run.both('purgeQueue')
  run.sentBeforePurge = run.messages.length
  for (const message of run.inState('ready', 'inFlight')) message.state = 'removed'
  if (run.random.chance(0.5)) await run.both('setQueueAttributes', { Attributes: drawRedrivePolicy(run) })
}

export async function changeTags(run: Run): Promise<void> {
  if (run.random.chance(0.6)) await run.both('tagQueue', { Tags: drawTags(run) })
  else await run.both('untagQueue', { TagKeys: [run.random.pick(TAG_KEYS)] })
  await run.both('listQueueTags')
}

export async function list(run: Run): Promise<void> {
  await run.both('listQueues', { QueueNamePrefix: run.prefix + run.random.pick(['', 'd', 'M']) })
  await run.both('listDeadLetterSourceQueues', { QueueUrl: run.url('dead') })
  await run.both('getQueueUrl', { QueueName: run.name(run.random.pick(['main', 'Main'])) })
}

export async function deleteQueues(run: Run): Promise<void> {
  await run.both('getQueueAttributes', { AttributeNames: ['All'] })
  for (const queue of ['main', 'dead', 'main']) await run.both('deleteQueue', { QueueUrl: run.url(queue) })
  await run.both('listQueues', { QueueNamePrefix: run.prefix })
}

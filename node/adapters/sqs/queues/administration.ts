/** Operations that create, change, list and delete queues. */

import { MeshError } from '../../../../wire/errors.ts'
import { DEAD_LETTERS } from '../../../../wire/model/names.ts'
import { Protocol, type ProtocolDefaults } from '../../../../wire/model/protocol-defaults.ts'
import { joinQueue, keepQueue } from '../../shared/keep-queue.ts'
import { reportNameConflict } from '../../shared/names.ts'
import { AwsError, invalidParameter } from '../codec/errors.ts'
import { integer, list, map, text } from '../codec/shapes.ts'
import { type Call, inRange, operation, pageOf, required } from '../operation.ts'
import { checkDelayChange, firstDifference, parseAttributes, readAttributes, writeAttributes } from './attributes.ts'
import { checkNewName, checkPermission, isFifo, mayUse, nameInUrl, queueAt, queueNamed, queueUrl } from './names.ts'
import { protocolOf, type Stored, storedValue, updateQueue } from './stored.ts'
import { addTags, tagMap } from './tags.ts'

const PAGE_MAX = 1_000
const DEFAULT_RETENTION_MS = 4 * 24 * 60 * 60 * 1000
/**
 * The `perKey` setting of a new standard queue. The high concurrency serves message groups round robin, without keeping
 * the order within a group. SQS receives behave this way without the setting. So it is only a
 * default, which a client of another protocol may replace when it declares the queue.
 */
const UNORDERED = { perKey: { concurrency: 1_000 } }
/**
 * ListQueues hides the default dead-letter queue. Programs expect a new account to have no queues, and to be able to
 * delete all queues that it lists.
 */
const UNLISTED = DEAD_LETTERS
/**
 * The maximum number of purge commands for one PurgeQueue call. Each command deletes thousands of in-flight messages.
 * The limit is needed because receivers may keep taking further messages meanwhile.
 */
const PURGES_MAX = 200

export const attributeMap = map(text, { flattened: 'Attribute' })

function nowInSeconds({ host }: Call): string {
  return `${Math.floor(host.cluster.now() / 1000)}`
}

export const createQueue = operation({
  input: { QueueName: text, Attributes: attributeMap, tags: tagMap },
  output: { QueueUrl: text },
  async handle(call, { QueueName, Attributes = new Map<string, string>(), tags = new Map<string, string>() }) {
    const name = required('QueueName', QueueName)
    if (!mayUse(call, name)) checkPermission(call, name, 'configure')
    const exists = () => call.host.publicFacts.kindOf(name) === 'queue'
    if (!exists()) checkNewName(name, Attributes.get('FifoQueue')?.toLowerCase() === 'true')
    const parsed = parseAttributes(call, name, Attributes)
    await checkNoStream(call, name)
    try {
      if (!exists() || !(await keepQueue(call.client, call.view, name))) await create(call, name, parsed, tags)
    } catch (error) {
      // Ignore the error if a concurrent call has created the queue first. Its attributes are compared below.
      if (!(error instanceof MeshError && error.code === 'Precondition' && exists())) throw error
    }
    await join(call, name, parsed, tags)
    const difference = firstDifference(call, await queueNamed(call, name), parsed)
    if (difference === undefined) return { QueueUrl: queueUrl(call, name) }
    throw new AwsError('QueueNameExists', `A queue of this name exists with another value of ${difference}.`)
  },
})

/** The cluster would refuse the queue too, but with an audit line for each retry of the client. */
async function checkNoStream({ host }: Call, name: string): Promise<void> {
  if (host.publicFacts.kindOf(name) !== 'stream') return
  await host.cluster.catchUp()
  const conflict = reportNameConflict(host, 'sqs', name, 'queue')
  if (conflict !== undefined) throw invalidParameter(`The queue cannot be created: ${conflict}.`)
}

async function create(
  call: Call,
  name: string,
  parsed: ReadonlyMap<string, string>,
  tags: ReadonlyMap<string, string>,
) {
  const stored: Stored = new Map(
    ['CreatedTimestamp', 'LastModifiedTimestamp'].map((each) => [each, nowInSeconds(call)]),
  )
  addTags(stored, tags)
  const settings = {
    ttlMs: DEFAULT_RETENTION_MS,
    deleteExpired: true,
    ...(!isFifo(name) && UNORDERED),
    ...writeAttributes(call, name, parsed, stored),
    protocol: protocolOf(stored),
  }
  const retention = parsed.has('MessageRetentionPeriod') ? [] : (['ttlMs'] as const)
  const defaults: ProtocolDefaults = { protocol: Protocol.sqs, names: ['deleteExpired', 'perKey', ...retention] }
  await call.client.command({ type: 'configureQueue', queue: name, settings, defaults, mustMatch: true })
}

/**
 * Applies the attributes and tags to a queue that another protocol has created, unless the queue has SQS attributes
 * already.
 */
async function join(call: Call, name: string, parsed: ReadonlyMap<string, string>, tags: ReadonlyMap<string, string>) {
  const current = call.view.queueInfo(name)
  if (current === undefined) return
  if (storedValue(current, 'CreatedTimestamp') !== undefined) {
    // A queue that SQS created has no `ttlMs` only if a client of another protocol has removed the default retention.
    // In that case, apply the `MessageRetentionPeriod` of this request, if it has one.
    const seconds = current.ttlMs === undefined ? parsed.get('MessageRetentionPeriod') : undefined
    if (seconds !== undefined)
      await joinQueue(call.client, call.view, Protocol.sqs, name, { ttlMs: 1000 * Number(seconds) })
    return
  }
  if (current.protocol !== undefined) return await joinQueue(call.client, call.view, Protocol.sqs, name, {})
  const stored: Stored = new Map()
  addTags(stored, tags)
  const { retry, ...chosen } = writeAttributes(call, name, parsed, stored)
  const implied = retry && current.retry === undefined && { retry }
  await joinQueue(call.client, call.view, Protocol.sqs, name, {
    ...chosen,
    ...implied,
    ...(stored.size > 0 && { protocol: protocolOf(stored) }),
  })
}

export const getQueueUrl = operation({
  input: { QueueName: text },
  output: { QueueUrl: text },
  async handle(call, { QueueName }) {
    const { name } = await queueNamed(call, required('QueueName', QueueName))
    return { QueueUrl: queueUrl(call, name) }
  },
})

export const getQueueAttributes = operation({
  input: { QueueUrl: text, AttributeNames: list(text, 'AttributeName') },
  output: { Attributes: attributeMap },
  async handle(call, { QueueUrl, AttributeNames = [] }) {
    const values = readAttributes(call, await queueAt(call, QueueUrl), AttributeNames)
    return { Attributes: values.size > 0 ? values : undefined }
  },
})

export const setQueueAttributes = operation({
  input: { QueueUrl: text, Attributes: attributeMap },
  handle: (call, { QueueUrl, Attributes }) =>
    updateQueue(call, nameInUrl(call, QueueUrl), (stored, queue) => {
      const parsed = parseAttributes(call, queue.name, required('Attributes', Attributes))
      checkDelayChange(call, queue, parsed)
      stored.set('LastModifiedTimestamp', nowInSeconds(call))
      return writeAttributes(call, queue.name, parsed, stored)
    }),
})

export const deleteQueue = operation({
  input: { QueueUrl: text },
  async handle(call, { QueueUrl }) {
    const { name } = await queueAt(call, QueueUrl, 'delete')
    const { view } = call
    // SQS allows deleting a queue that other queues use as their dead-letter queue. So the command also removes the
    // redrive policy of each such source queue, if SQS created that queue and the caller may configure it.
    const all = view.keepsDeadLetters(name) ? await view.deadLetterSources(name) : []
    const sources = all.filter(
      (source) => view.may('configure', source) && storedValue(view.queueInfo(source) ?? {}, 'CreatedTimestamp'),
    )
    await call.client.command({ type: 'deleteQueue', queue: name, sources })
  },
})

export const purgeQueue = operation({
  input: { QueueUrl: text },
  async handle(call, { QueueUrl }) {
    const { name } = await queueAt(call, QueueUrl, 'configure')
    for (let purges = 0; purges < PURGES_MAX; purges++) {
      if (!(await call.client.command({ type: 'purgeQueue', queue: name, detached: true })).more) return
    }
  },
})

const paging = { MaxResults: integer, NextToken: text }
const urlList = list(text, 'QueueUrl')

/** Returns one page of the URLs of the queues. It has a `NextToken` only if the caller has set `MaxResults`. */
function urlPage(call: Call, all: string[], token: string | undefined, most: number | undefined) {
  const { names, next } = pageOf(all, token, inRange('MaxResults', most, 1, PAGE_MAX) ?? PAGE_MAX)
  return { urls: names.map((name) => queueUrl(call, name)), NextToken: most === undefined ? undefined : next }
}

export const listQueues = operation({
  input: { QueueNamePrefix: text, ...paging },
  output: { QueueUrls: urlList, NextToken: text },
  async handle(call, { QueueNamePrefix = '', MaxResults, NextToken: token }) {
    const names = (await call.view.sharedQueueNames(QueueNamePrefix)).filter((name) => name !== UNLISTED)
    const { urls, NextToken } = urlPage(call, names, token, MaxResults)
    return { QueueUrls: urls.length > 0 ? urls : undefined, NextToken }
  },
})

export const listDeadLetterSourceQueues = operation({
  input: { QueueUrl: text, ...paging },
  output: { queueUrls: urlList, NextToken: text },
  async handle(call, { QueueUrl, MaxResults, NextToken: token }) {
    const { name } = await queueAt(call, QueueUrl)
    const { urls, NextToken } = urlPage(call, await call.view.deadLetterSources(name), token, MaxResults)
    return { queueUrls: urls, NextToken }
  },
})

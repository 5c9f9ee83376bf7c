/** The queries about queues, their messages and their jobs. */

import { MeshError } from '../../../../wire/errors.ts'
import type { DeadLetterFields, QueryRequest } from '../../../../wire/frames/queries.ts'
import { DEAD_LETTERS, queueNameProblem } from '../../../../wire/model/names.ts'
import type { MessageRef } from '../../../../wire/model/queued-message.ts'
import { inSlices } from '../../../base/time-slice.ts'
import type { DeadLetterFilter, MessageCopy, QueueView } from '../../../machine/index.ts'
import { count, flag, sortedPaging, strict, text } from '../../query-fields.ts'
import { deniedReads } from '../audit.ts'
import { findMessage } from '../find.ts'
import { findPublish } from '../find-publish.ts'
import { HELD_MESSAGES_MAX, readHeld } from '../held-messages.ts'
import { listMessages, unreadOf } from '../list.ts'
import { locateMessages, withProcessingJob } from '../locate.ts'
import { PEEK_MESSAGES_MAX, readPeeked } from '../peek.ts'
import { filteredListing, needs, type Permission, type QueryPermissions } from '../permissions.ts'
import { isPaged, listOf, queueRows } from '../sized-answers.ts'
import { readTimeline, withPublisher } from '../timeline.ts'
import { findUnread, withStreams } from '../unread/find.ts'
import { listUnread } from '../unread/scan.ts'
import type { Parsed, QueryContext, QueryTable } from './row.ts'

const CONSUMERS_MAX = 1_000

type NamedJobs = Pick<QueryRequest<'job'>, 'message' | 'messages'>

const seesStats: Permission<Parsed> = ({ name }, permissions) => permissions.requireStats(name)
const seesStatsOrDeadLetters: Permission<Parsed> = ({ name }, permissions) => {
  if (!permissions.seesQueue(name) && !permissions.hasDeadLettersIn(name)) permissions.requireStats(name)
}
const readsMessages: Permission<Parsed> = ({ name }, permissions) => permissions.requireMessages(name)
const readsMessagesOrDeadLetters: Permission<Parsed<DeadLetterFields>> = ({ name, origin }, permissions) => {
  if (permissions.reads(name)) return
  if (!permissions.hasDeadLettersIn(name)) permissions.refuseMessages(name)
  if (origin !== undefined && !permissions.seesOrigin(origin)) permissions.refuseMessages(origin)
}
const readsOrFollows: Permission<Parsed<NamedJobs>> = (query, permissions) => {
  const [{ name }, jobs] = [query, jobsIn(query)]
  if (!permissions.follows(name, jobs) && !permissions.reads(name)) permissions.refuseJobs(name, jobs)
}

export const queueQueries = {
  queue: {
    permission: seesStatsOrDeadLetters,
    audit: 'none',
    // The answer may be large, since it has all bindings of the queue.
    isLarge: true,
    answer({ name }, { machine, permissions }) {
      const stats = permissions.stats(machine.queues.stats(name) ?? noQueue(name))
      return { ...stats, ...(stats.overridden && { overriddenBy: machine.queues.overrideSources(name)! }) }
    },
  },
  queues: {
    parse: { after: text },
    permission: filteredListing,
    audit: 'none',
    isLarge: isPaged,
    answer: (query, { machine, permissions }) => listOf(queueRows(machine, permissions, query.after), query),
  },
  queuePage: {
    parse: { ...sortedPaging, prefix: text },
    permission: filteredListing,
    audit: 'none',
    isSerial: true,
    answer: (query, { listings, permissions }) => listings.queuePage(query, (queue) => permissions.seesQueue(queue)),
  },
  history: {
    permission: ({ name }, permissions) =>
      name === '' ? permissions.session.require('observe') : permissions.requireStats(name),
    audit: 'none',
    answer: ({ name }, { listings }) => listings.history(name),
  },
  consumers: {
    parse: { max: count },
    permission: seesStats,
    audit: 'none',
    answer: ({ name, max = 1 }, { machine }) =>
      machine.queues.consumers(name, Math.min(max, CONSUMERS_MAX)) ?? noQueue(name),
  },
  inFlight: {
    parse: { max: count },
    permission: seesStats,
    audit: 'none',
    isSerial: true,
    answer: ({ name, max = 1 }, { machine, bodies }) =>
      readHeld(bodies, machine.queues.inFlight(name, Math.min(max, HELD_MESSAGES_MAX)) ?? noQueue(name)),
  },
  deadLetters: {
    permission: seesStatsOrDeadLetters,
    audit: 'none',
    answer: ({ name }, { machine, permissions }) =>
      machine.queues.stats(name) ? permissions.deadLetters(name) : noQueue(name),
  },
  deadLetterQueues: {
    parse: { origin: text },
    permission: filteredListing,
    audit: 'none',
    isLarge: true,
    isSerial: true,
    answer: ({ origin }, context) =>
      queueNames(
        context,
        ({ name, deadLetters }) =>
          deadLetters > 0 &&
          (context.permissions.seesQueue(name) || context.permissions.hasDeadLettersIn(name)) &&
          context.permissions.deadLetters(name).some(({ queue }) => queue === (origin ?? queue)),
      ),
  },
  peek: {
    parse: { max: count, origin: text, reason: text },
    permission: readsMessagesOrDeadLetters,
    audit: deniedReads,
    isLarge: true,
    isSerial: true,
    async answer(query, context) {
      const { name, max = 1 } = query
      const [filter, most] = [filterOf(query, context), Math.min(max, PEEK_MESSAGES_MAX)]
      const peeked = context.machine.queues.peek(name, most, filter) ?? noQueue(name)
      const messages = context.permissions.shown(await readPeeked(context.bodies, peeked))
      if (messages.length < peeked.indexes.length || messages.length === most) return messages
      const unread = unreadOf(context.machine, name, filter)
      return unread ? [...messages, ...(await listUnread(context, unread, messages, most)).messages] : messages
    },
  },
  list: {
    parse: { max: count, after: text, origin: text, reason: text, state: text, descending: flag },
    permission: readsMessagesOrDeadLetters,
    audit: deniedReads,
    isLarge: true,
    isSerial: true,
    async answer(query, context) {
      const page = (await listMessages(context, query, filterOf(query, context))) ?? noQueue(query.name)
      return { ...page, messages: context.permissions.shown(page.messages) }
    },
  },
  locate: {
    parse: { after: text, origin: text, reason: text, messages: strict.messages, withBodies: flag, unread: flag },
    permission: (query, permissions) => {
      if (onlyFollows(query, permissions) || permissions.reads(query.name)) return
      if (permissions.hasDeadLettersIn(query.name)) readsMessagesOrDeadLetters(query, permissions)
      else permissions.refuseJobs(query.name, jobsIn(query))
    },
    audit: deniedReads,
    isLarge: true,
    isSerial: true,
    async answer(asked, context) {
      const { permissions } = context
      const { name, origin, reason } = asked
      const isSender = onlyFollows(asked, permissions)
      const filter = isSender ? { origin, reason } : filterOf(asked, context)
      const query = { ...asked, messages: permissions.storedRefs(origin ?? name, asked.messages) }
      const page = (await locateMessages(context, query, filter)) ?? noQueue(name)
      // The cursor `after` names the sought messages too, and a client may have changed it.
      const messages = isSender
        ? page.messages
            .filter((each) => permissions.hasSent(each))
            .map((each) => permissions.customer!.sentMessage(each))
        : permissions.shown(page.messages)
      return await withProcessingJob(context, { ...page, messages }, query, filter, (queue) => permissions.reads(queue))
    },
  },
  find: {
    parse: { message: strict.message, publish: strict.publish, unread: flag, after: text },
    permission: filteredListing,
    audit: 'none',
    isSerial: true,
    async answer(query, context) {
      const { machine, bodies, clock, session, permissions } = context
      if (query.publish !== undefined) return await findPublish(bodies, query.publish, clock)
      if (query.message === undefined) throw new MeshError('Protocol', "there is no query 'find'")
      const isVisible = session.may('observe') ? undefined : (copy: MessageCopy) => permissions.seesCopy(copy)
      const seesQueue = (queue: string) => permissions.seesQueue(queue)
      if (query.unread) return await withPublisher(await findUnread(context, query, seesQueue), query.message, context)
      const inQueues = await findMessage(machine, bodies, query.message, clock, isVisible)
      const found = await withPublisher(withStreams(machine, inQueues, seesQueue), query.message, context)
      const { customer } = permissions
      if (customer === undefined) return found
      const copies = found.copies.map((copy) =>
        isVisible !== undefined || permissions.reads(copy.queue)
          ? customer.message(copy)
          : { ...copy, deaths: customer.foreignRecords(copy.deaths) },
      )
      // Whether an id exists tells how much another principal has sent.
      if (isVisible === undefined || permissions.hasSent(query.message)) return { ...found, copies }
      const { isKnown: _, ...rest } = found
      return { ...rest, copies }
    },
  },
  timeline: {
    parse: { message: strict.message },
    permission: needs('read'),
    audit: 'none',
    isLarge: true,
    isSerial: true,
    answer: readTimeline,
  },
  job: {
    parse: { max: count, message: strict.message, messages: strict.messages, waitMs: count, isRepeated: flag },
    permission: readsOrFollows,
    audit: deniedReads,
    isSerial: true,
    beforeBarrier: (query, { jobWaits }) => jobWaits.expect(query),
    wait: (query, { jobWaits }, done) => jobWaits.whenEnded(query, (outcome) => done(query, outcome)),
    async answer(query, { jobReads, permissions }, { outcome }) {
      const messages = permissions.storedRefs(query.name, query.messages)
      const rows = await jobReads.read('job', { ...query, messages }, outcome)
      return rows.map((row) => permissions.shownJob(row, query.name))
    },
  },
  jobChange: {
    parse: { message: strict.message, waitMs: count, isRepeated: flag, state: text, attempt: count, revision: count },
    permission: readsOrFollows,
    audit: deniedReads,
    isSerial: true,
    beforeBarrier: (query, { jobWaits }) => jobWaits.expect(query),
    wait: (query, { jobWaits, session, permissions }, done) =>
      jobWaits.whenEnded(query, (outcome) => done(query, outcome), {
        seen: query,
        mayWait: () =>
          session.socket.open && (permissions.follows(query.name, jobsIn(query)) || permissions.reads(query.name)),
      }),
    async answer(query, { jobReads, permissions }, { outcome }) {
      const change = await jobReads.readChange(query, outcome)
      return typeof change === 'string' ? change : permissions.shownJob(change, query.name)
    },
  },
  resultQueues: {
    parse: { message: strict.message },
    permission: filteredListing,
    audit: 'none',
    isSerial: true,
    answer: ({ message }, context) =>
      queueNames(
        context,
        ({ name }) =>
          message !== undefined &&
          context.machine.queues.jobs(name)?.result(message) !== undefined &&
          (context.permissions.seesQueue(name) || context.permissions.follows(name, [message])),
      ),
  },
  jobs: {
    parse: { max: count, messages: strict.messages },
    permission: readsMessages,
    audit: deniedReads,
    isSerial: true,
    answer: async (query, { jobReads, permissions }) =>
      (await jobReads.read('jobs', query)).map((row) => permissions.shownJob(row, query.name)),
  },
  flow: {
    parse: { max: count, after: text, message: strict.message },
    permission: readsOrFollows,
    audit: 'none',
    isSerial: true,
    answer: (query, { jobReads, permissions }) => jobReads.readFlow('flow', query, permissions),
  },
  childResults: {
    parse: { max: count, after: text, message: strict.message },
    permission: readsMessages,
    audit: deniedReads,
    isSerial: true,
    async answer(query, { jobReads, permissions: { customer } }) {
      const page = await jobReads.readFlow('childResults', query)
      return page && customer ? { ...page, jobs: page.jobs.map((row) => customer.childResult(row)) } : page
    },
  },
} satisfies Partial<QueryTable>

function jobsIn({ message, messages = [] }: NamedJobs): readonly MessageRef[] {
  return message === undefined ? messages : [message, ...messages]
}

/** Whether the client may not read the queue, but asks for jobs that it has sent to it, or for their dead letters. */
function onlyFollows(
  { name, origin, messages = [] }: Parsed<DeadLetterFields & NamedJobs>,
  permissions: QueryPermissions,
): boolean {
  const queue = name === DEAD_LETTERS ? (origin ?? name) : name
  return permissions.follows(queue, messages) && !permissions.reads(queue)
}

/** Selects the dead letters that the query asks for and that its user may read. */
function filterOf({ name, origin, reason }: Parsed<DeadLetterFields>, { permissions }: QueryContext): DeadLetterFilter {
  if (permissions.reads(name)) return { origin, reason }
  return { origin, reason, isVisible: ({ queue, owner }) => permissions.seesOrigin(queue, owner) }
}

function noQueue(name: string): never {
  throw new MeshError('NotFound', queueNameProblem(name) ?? `there is no queue '${name}'`)
}

async function queueNames(
  { machine, clock }: QueryContext,
  isListed: (queue: QueueView) => boolean,
): Promise<string[]> {
  const names: string[] = []
  await inSlices(clock, machine.queues.all(), (queue) => {
    if (isListed(queue)) names.push(queue.name)
  })
  return names
}

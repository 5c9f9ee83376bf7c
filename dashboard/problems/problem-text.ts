/** Describes each problem in a sentence, and finds the page on which it can be solved. */
import type { BullmqQueue, MemoryShare, NearLimit, ProblemList, Problems, StalledQueue } from '../../client/browser.ts'
import { backlogOf, stateKeyOf } from '../../wire/frameworks/bullmq.ts'
import { failingScriptText } from '../../wire/model/management/problems.ts'
import type { May } from '../../wire/model/permissions/decisions.ts'
import { bytes, count, counted, duration } from '../format.ts'
import { groupLink, kindNames, stallText } from '../groups/group-text.ts'
import { linkTo } from '../route.ts'

export interface ProblemText {
  readonly badge: string
  /** True if the problem may be intended, or does not harm any stored message yet. */
  readonly isMild?: boolean
  readonly name: string
  /** The link to the page on which the problem can be solved. Undefined if the user may not open that page. */
  readonly href: string | undefined
  readonly text: string
}

export function describeProblems(problems: Problems, may: May): ProblemText[] {
  return [
    ...(problems.memory?.rows ?? []).map((row) => memoryText(row, may)),
    ...(problems.topicsWithoutResponder?.rows ?? []).map(({ topic, requests }) => ({
      badge: 'no responder',
      name: topic,
      href: linkTo('services', undefined, { search: topic }),
      text: `${counted(requests, 'request')} failed in the last minute, since nobody responds to this topic.`,
    })),
    ...problems.stalledGroups.rows.map((group) => ({
      badge: group.condition === 'paused' ? 'paused group' : 'stalled group',
      isMild: group.condition === 'paused',
      name: group.group,
      href: groupLink(group),
      text: `${kindNames[group.kind]} group of ${group.stream}. ${stallText(group)}`,
    })),
    ...problems.stalledQueues.rows.map((row) => ({
      badge: row.paused ? 'paused queue' : 'stalled queue',
      isMild: row.paused,
      name: row.queue,
      href: linkTo('queues', row.queue),
      text: `${counted(row.ready, 'message')} ready, and none acknowledged for ${duration(row.stalledMs)}. ${causeOf(row)}`,
    })),
    ...problems.failingQueues.rows.map(({ queue, failed, deliveries }) => ({
      badge: 'failing queue',
      name: queue,
      href: linkTo('queues', queue),
      text: `${count(failed)} of the last ${count(deliveries)} deliveries (${percent(failed, deliveries)}) ended without an acknowledgement.`,
    })),
    ...problems.stalledBullmqQueues.rows.map(stalledBullmqText),
    ...problems.failingBullmqQueues.rows.map((row) => failingBullmqText(row, may)),
    ...problems.deadLetters.rows.map(({ queue, deadLetterQueue, messages }) => ({
      badge: 'dead letters',
      name: queue,
      href: linkTo('dead-letters'),
      text: `${counted(messages, 'message')} of this queue ${messages === 1 ? 'was dead-lettered, and waits' : 'were dead-lettered, and wait'} in ${deadLetterQueue}.`,
    })),
    ...problems.scripts.rows.map((row) => ({
      badge: 'failing script',
      name: row.key || row.script,
      href: linkTo('limits'),
      text: `${failingScriptText(row).replace(/^the/, 'The')}.`,
    })),
    ...problems.limits.rows.map((row) => limitText(row, may)),
    ...problems.schedules.rows.map(({ schedule, message }) => ({
      badge: 'schedule not run',
      isMild: true,
      name: schedule,
      href: linkTo('schedules', schedule),
      text: `It cannot run as planned: ${message}.`,
    })),
  ]
}

/** Counts the problems that have no row, such as `3 stalled queues, 1 limit`. Empty if there are none. */
export function omittedText(problems: Problems): string {
  const lists: Record<string, ProblemList<unknown>> = {
    'unanswered topic': problems.topicsWithoutResponder ?? { total: 0, rows: [] },
    'stalled group': problems.stalledGroups,
    'stalled queue': problems.stalledQueues,
    'failing queue': problems.failingQueues,
    'stalled BullMQ queue': problems.stalledBullmqQueues,
    'failing BullMQ queue': problems.failingBullmqQueues,
    'dead-letter source': problems.deadLetters,
    'failing script': problems.scripts,
    limit: problems.limits,
    schedule: problems.schedules,
  }
  return Object.entries(lists)
    .flatMap(([noun, { total, rows }]) => (total > rows.length ? counted(total - rows.length, noun) : []))
    .join(', ')
}

function causeOf({ paused, consumers, inFlight }: StalledQueue): string {
  if (paused) return 'It is paused.'
  if (consumers + inFlight === 0) return 'It has no consumers.'
  return `It has ${counted(consumers, 'consumer')}, and ${count(inFlight)} in flight.`
}

function stalledBullmqText(row: BullmqQueue): ProblemText {
  const { queue, paused, counts, stalledMs } = row
  const cause = paused ? 'It is paused.' : `It has ${counted(counts.active, 'active job')}.`
  return {
    badge: paused ? 'paused queue' : 'stalled queue',
    isMild: paused,
    name: queue,
    href: linkTo('queues', undefined, { search: queue }),
    text: `${counted(backlogOf(row), 'BullMQ job')} ready, and none begun or ended for ${duration(stalledMs)}. ${cause}`,
  }
}

function failingBullmqText({ queue, recentlyFailed, failures: [first] = [] }: BullmqQueue, may: May): ProblemText {
  return {
    badge: 'failed jobs',
    name: queue,
    href: may('read', stateKeyOf(queue, 'failed'))
      ? linkTo('failed-jobs', queue)
      : linkTo('queues', undefined, { search: queue }),
    text: `${counted(recentlyFailed, 'BullMQ job')} failed in the last hour${first ? `, most often with: ${first.reason}` : '.'}`,
  }
}

function memoryText({ user, bytes: total, largest, largestBytes }: MemoryShare, may: May): ProblemText {
  return {
    badge: 'memory alarm',
    name: user || 'no user',
    href: user !== '' && may('admin') ? linkTo('users', user) : undefined,
    text: `Its objects take about ${bytes(total)} on each node. The largest part is ${largest}, with ${bytes(largestBytes)}.`,
  }
}

function limitText({ scope, subject, name, used, limit }: NearLimit, may: May): ProblemText {
  const format = /bytes/i.test(name) ? bytes : name.endsWith('Ms') ? duration : count
  const href = scope === 'cluster' ? linkTo('limits') : linkTo(`${scope}s`, subject)
  return {
    badge: used < limit ? 'near a limit' : 'limit reached',
    isMild: used < limit,
    name: subject || name,
    href: scope === 'user' && !may('admin') ? undefined : href,
    text: `The ${scope} uses ${percent(used, limit)} of its limit ‘${name}’: ${format(used)} of ${format(limit)}.`,
  }
}

function percent(part: number, whole: number): string {
  return `${Math.floor((100 * part) / whole)} %`
}

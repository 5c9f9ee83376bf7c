/** Puts a timeline into words, which the dashboard and the CLI share. */
import type { DeathReason } from '../wire/model/delivery.ts'
import type { AttemptOutcome, TimelineClient, TimelineEnd, TimelineMatch } from '../wire/model/management/timeline.ts'
import type { Timeline, TimelineCopy, TimelineMessage } from './queue/timeline.ts'

/** An attempt, or the end of a stay in a queue. */
export interface TimelineStep {
  readonly at: Date | undefined
  readonly text: string
  readonly error?: string | undefined
  readonly isBad: boolean
}

const outcomes: Readonly<Record<AttemptOutcome, string>> = {
  acknowledged: 'succeeded',
  failed: 'failed',
  rejected: 'was rejected',
  released: 'was released',
  timeout: 'timed out',
  returned: 'ended with its consumer',
  removed: 'was cut short',
  running: 'is running',
}

const ends: Readonly<Record<TimelineEnd, string>> = {
  acknowledged: 'acknowledged',
  dead: 'dead',
  expired: 'expired',
  removed: 'removed',
  purged: 'purged',
  moved: 'moved',
  queued: 'queued',
  unknown: 'left the queue, and this node does not know how',
}

const reasons: Readonly<Record<DeathReason, string>> = {
  rejected: 'rejected',
  failed: 'failed too often',
  expired: 'expired',
  length: 'dropped by the length limit',
}

export const matchNames: Readonly<Record<TimelineMatch, string>> = {
  id: 'id',
  correlationId: 'correlation id',
  dedupId: 'dedup id',
  key: 'key',
}

export function clientText({ name, user }: TimelineClient): string {
  return `${name || 'a client without a name'}${user ? ` (user ${user})` : ''}`
}

export function publishText({ exchange, publisher }: TimelineMessage): string {
  return `published${exchange ? ` to the exchange ${exchange}` : ''}${byText(publisher)}`
}

export function stepsOf(copy: TimelineCopy, timeText: (at: Date) => string): TimelineStep[] {
  const { attempts, end, endedAt } = copy
  const steps = attempts.map(({ attempt, consumer, startedAt, endedAt, outcome, error }): TimelineStep => {
    const text = `attempt ${attempt}${byText(consumer)} ${outcomes[outcome]}`
    return { at: endedAt ?? startedAt, text, error, isBad: ['failed', 'rejected', 'timeout'].includes(outcome) }
  })
  const last = attempts.at(-1)
  if (end === 'queued' && last?.outcome === 'running') return steps
  const isBad = end === 'dead' || end === 'expired'
  // The attempt that has succeeded is also the end, so one step tells of both.
  if (end === 'acknowledged' && last?.outcome === 'acknowledged')
    return steps.with(-1, { at: endedAt, text: `acknowledged${byText(last.consumer)}`, isBad })
  return [...steps, { at: endedAt, text: endText(copy, timeText), isBad }]
}

function endText({ end, reason, state, until, by }: TimelineCopy, timeText: (at: Date) => string): string {
  if (until !== undefined) return `delayed until ${timeText(until)}`
  if (state === 'blocked') return 'blocked by its children'
  if (reason === 'deleted') return `deleted with its queue${byText(by)}`
  return end === 'dead' && reason !== undefined ? `dead: ${reasons[reason]}` : `${ends[end]}${byText(by)}`
}

/** Sentences on what the answer leaves out. */
export function limitsOf(timeline: Timeline, timeText: (at: Date) => string): string[] {
  const { messages, since, gaps, isTruncated, node } = timeline
  return [
    ...(isTruncated ? ['More messages match. These are the newest of each publisher.'] : []),
    ...(messages.some(({ isPartial }) => isPartial) ? ['Some copies or early attempts are left out.'] : []),
    `${node} knows ${gaps.length === 0 ? 'everything' : 'what has happened'} since ${timeText(since)}, except about older messages.`,
    ...gaps.map(({ from, to, lacks }) => {
      const what =
        lacks === 'events' ? 'it knows nothing; another node may' : 'it finds some messages only by their message ids'
      return `From ${timeText(from)} to ${timeText(to)} ${what}.`
    }),
  ]
}

/** An empty answer does not prove that nothing was published. */
export function nothingFoundText(text: string, { node }: Timeline): string {
  return `${node} knows no message that you may read with the id, correlation id, dedup id or key '${text}'. Bodies, headers, AMQP's message_id and BullMQ's job ids are not searched. An older message may still be queued.`
}

function byText(client: TimelineClient | undefined): string {
  return client === undefined ? '' : ` by ${clientText(client)}`
}

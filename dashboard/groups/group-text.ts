/** The link to a group, and the words for its state. */
import type { GroupKind, GroupName, GroupSummary } from '../../client/browser.ts'
import { STALLED_MS } from '../../wire/model/management/problems.ts'
import { count, counted, duration } from '../format.ts'
import type { Badge } from '../parts/badge-list.tsx'
import { linkTo, type Params } from '../route.ts'

export const kindNames: Readonly<Record<GroupKind, string>> = { sdk: 'SDK', kafka: 'Kafka', redis: 'Redis' }

const conditions: Readonly<Record<NonNullable<GroupSummary['condition']>, Badge>> = {
  paused: { text: 'paused', title: 'It is paused.', isWarning: true },
  blocked: {
    text: 'blocked by keys or retries',
    title: 'It is at its length limit, and all its fetched messages wait for a key or a retry.',
    isWarning: true,
  },
  rebalancing: { text: 'rebalancing', title: 'Its partitions are being assigned to its members.' },
}

export function groupLink({ group, stream, kind }: GroupName): string {
  return linkTo('groups', group, { stream, kind })
}

export function isStalled({ stalledMs = 0 }: Pick<GroupSummary, 'stalledMs'>): boolean {
  return stalledMs >= STALLED_MS
}

export function stallText({ kind, lag, uncommitted, inFlight, members, condition, stalledMs }: GroupSummary): string {
  const backlog = `${uncommitted ? 'At least ' : ''}${counted(lag, 'message')} behind${inFlight ? `, ${count(inFlight)} in flight` : ''}`
  const symptom = kind === 'kafka' ? 'at least one partition has not advanced' : 'none acknowledged'
  const cause = condition
    ? conditions[condition].title
    : `It has ${members ? counted(members, 'member') : 'no members'}.`
  return `${backlog}, and ${symptom} for ${duration(stalledMs)}. ${cause}`
}

export function badgesOf(group: GroupSummary): Badge[] {
  const { kind, condition, missed, stalledMs } = group
  const badges: Badge[] = [{ text: `${kindNames[kind]} group`, title: `Its members are ${kindNames[kind]} clients.` }]
  if (condition !== undefined) badges.push(conditions[condition])
  if (isStalled(group))
    badges.push({ text: `stalled for ${duration(stalledMs)}`, title: stallText(group), isWarning: true })
  if (missed > 0) {
    const title = 'They were removed from the stream before the group read them.'
    badges.push({ text: `missed ${counted(missed, 'message')}`, title, isWarning: true })
  }
  return badges
}

/** Where a Kafka group has committed no offset, its lag depends on where its consumers start. */
export function lagText({ lag, uncommitted }: GroupSummary): string {
  return uncommitted === undefined ? count(lag) : `unknown, up to ${count(lag + uncommitted)}`
}

export function streamLink({ stream, inMemory }: GroupSummary, params?: Params): string {
  return linkTo(inMemory ? 'redis' : 'streams', stream, params)
}

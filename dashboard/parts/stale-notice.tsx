/** The notice that a page is out of date, with links to the same page at the other nodes. */
import { clock } from '../format.ts'
import type { Staleness } from '../poll.ts'
import { dashboardOf, type NodeStatus } from '../status.ts'

interface StaleNoticeProps {
  readonly staleness: Staleness | undefined
  /** The last status that the node has given. */
  readonly status?: NodeStatus | undefined
}

export function StaleNotice({ staleness, status }: StaleNoticeProps) {
  if (staleness === undefined) return null
  const { since, cause } = staleness
  // Without a status, a silent node looks like one that waits for a majority.
  const silence = status === undefined ? 'the cluster does not answer' : 'its node does not answer'
  const hasNoLeader = status !== undefined && !status.leader
  const why = hasNoLeader
    ? 'its node knows no leader'
    : cause.code === 'Overloaded'
      ? 'its node is overloaded'
      : silence
  const others = status?.members.filter(({ id, url, connected }) => id !== status.node && connected && url) ?? []
  return (
    <p class="notice bad stale-notice" aria-live="assertive">
      <strong>This page is out of date{since && ` since ${clock(since)}`}:</strong> {why}. It keeps trying.
      {others.length > 0 && ' Open it at another node:'}
      {/* A new tab leaves this one to report the outcome of a running action. */}
      {others.map(({ id, url }) => (
        <a key={id} href={`${dashboardOf(url!)}/${location.hash}`} target="_blank" rel="noreferrer">
          {id}
        </a>
      ))}
    </p>
  )
}

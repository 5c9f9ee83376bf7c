/** Read-only access to the sessions, the nodes that they are attached to, and the users. */

import type { Endpoint } from '../../../wire/model/endpoint.ts'
import type { Permissions } from '../../../wire/model/permissions/types.ts'
import type { Identity } from '../../../wire/model/trust.ts'
import type { PublishSpan } from '../base/publish-index.ts'
import { entryIndexOf } from '../entry/entry.ts'
import type { Boot } from '../entry/node-command.ts'
import { watchedQueues } from '../lifecycle/slow-consumers.ts'
import { type SessionInfo, sessionInfoOf } from '../queries/stats.ts'
import { publishAuthorizer } from '../routing/authorize.ts'
import { allListeners, detachedListenersOf, listenersOf } from '../routing/responders.ts'
import type { Attachment } from '../state/effect.ts'
import { senderOf } from '../state/objects/senders.ts'
import { quotasInUse } from '../state/quotas.ts'
import type { JobId } from '../state/results.ts'
import { currentAttachment } from '../state/state.ts'
import { usageOf } from '../state/usage/counters.ts'
import { quotaOwnerOf } from '../state/usage/quota-owners.ts'
import { View } from './view.ts'

export class SessionsView extends View {
  /** The responders to a topic, in the order of their ids. The array is the same object until any listener changes. */
  readonly listeners = this.query(listenersOf)
  /** The pattern of the topic's first responder. Empty if it has none. */
  readonly serviceOf = this.query((state, topic: string) => listenersOf(state, topic)[0]?.pattern ?? '')
  readonly exclusiveQueuesOf = this.query((state, id: number) =>
    Array.from(state.sessions.get(id)?.exclusiveQueues ?? [], ({ name }) => name),
  )
  readonly detachedListeners = this.query(detachedListenersOf)
  readonly allListeners = this.query(allListeners)
  readonly senderOf = this.query(senderOf)
  readonly mayPublishTo = this.query((state, id: number, destination: string) => {
    const session = state.sessions.get(id)
    return session !== undefined && !('code' in (publishAuthorizer(state, session)?.(destination) ?? {}))
  })

  /** Where in the log a message was published. For a message that is not indexed, that is anywhere after its session began. */
  spanOf({ session, sequence }: JobId): PublishSpan {
    const { publishes, appliedIndex, streams } = this.state
    const indexed = publishes.find(session, sequence)
    return indexed ?? { from: entryIndexOf(session), to: appliedIndex, isBackfilled: streams.size > 0 }
  }

  get(id: number): SessionInfo | undefined {
    const session = this.state.sessions.get(id)
    return session && sessionInfoOf(session)
  }

  /**
   * The sessions that are attached to the node's latest boot. There are none if `bootId` is given and is not the
   * latest.
   */
  *attachedTo(node: string, bootId?: number): IterableIterator<SessionInfo> {
    const boot = this.state.boots.get(node)
    if (boot === undefined || (bootId !== undefined && bootId !== boot.bootId)) return
    for (const session of boot.sessions) if (currentAttachment(session) !== undefined) yield sessionInfoOf(session)
  }

  /** Whether the session's client runs in the process of its node, and so cannot move to another. */
  isLocal(id: number): boolean {
    return this.state.sessions.get(id)?.isLocal === true
  }

  /** The attachments of the sessions whose clients run in the process of this node. */
  *localAttachments(node: string): IterableIterator<Attachment> {
    for (const session of this.state.boots.get(node)?.sessions ?? []) {
      const to = currentAttachment(session)
      if (session.isLocal && to !== undefined) yield to
    }
  }

  /** Whether a customer on this node has a private queue whose backlog could come to count as stalled. */
  hasCustomerBacklog(node: string): boolean {
    return !watchedQueues(this.state, node).next().done
  }

  /**
   * The latest boot (process run) of each node. `lost` is true if the leader has lost contact with the node, and no
   * session has attached to the node since.
   */
  *boots(): IterableIterator<Boot & { readonly lost: boolean }> {
    for (const { node, bootId, lost } of this.state.boots.values()) yield { node, bootId, lost }
  }

  /**
   * The addresses at which nodes serve the protocol, in the order in which they were first advertised. `isRunning` is
   * false once the log shows that the node was lost, has restarted or has withdrawn its address.
   */
  endpoints(protocol: string): Endpoint[] {
    const { endpoints, boots } = this.state
    return [...endpoints]
      .filter((each) => each.protocol === protocol)
      .map((each) => {
        const boot = boots.get(each.node)
        return { ...each, isRunning: each.address !== '' && boot?.bootId === each.bootId && !boot.lost }
      })
  }
}

export class UsersView extends View {
  /** The user as it was set. Its patterns may have placeholders, so check permissions with `permissionsOf`. */
  readonly stored = this.query(({ users }, name: string) => users.stored(name))
  readonly permissionsOf = this.query(({ users }, principal: string) => users.get(principal))
  /** All users, in the order in which they were made. */
  readonly all = this.query(({ users }) => [...users])
  readonly withToken = this.query(({ users }, digest: string) => users.withToken(digest))
  readonly withAccessKey = this.query(({ users }, id: string) => users.accessKeys.get(id))
  /** All trust rules that match the identity, sorted by user and then by rule. */
  readonly trusting = this.query(({ users }, identity: Identity) => users.trust.matching(identity))
  readonly trustedIssuers = this.query(({ users }) => users.trust.issuers.sort())
  readonly isStreamOrGroup = this.query((state, name: string) => state.isStreamOrGroup(name))
  readonly sourceOf = this.query((state, name: string) => state.sourceOf(name))
  readonly deniedFeed = this.query((state, user: Permissions, queue: string) => state.deniedFeed(user, queue))
  readonly streamNamed = this.query((state, name: string) => state.streamNamed(name))
  readonly hasMessageQuotas = this.query((state, name: string) => quotaOwnerOf(state, name) !== undefined)
  readonly usage = this.query(usageOf)
  /** The quotas that are set, of all users, with their current usage. */
  readonly quotas = this.query(quotasInUse)

  get checksEveryPath(): boolean {
    return this.state.checksEveryPath
  }

  get count(): number {
    return this.state.users.size
  }
}

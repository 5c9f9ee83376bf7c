/** The permission checks that the kinds of queries share, and the filters for what a user may see of an answer. */

import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import type { OutgoingDelivery } from '../../../wire/model/delivery.ts'
import type { JobRow } from '../../../wire/model/job.ts'
import type { ClusterStatus } from '../../../wire/model/management/cluster-status.ts'
import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import type { Need } from '../../../wire/model/permissions/decisions.ts'
import { hasKeyPatterns, keyRefusalText, mayReadKey } from '../../../wire/model/permissions/keys.ts'
import { hasClaims, ownDedupId, placeholdersOf } from '../../../wire/model/permissions/principal.ts'
import { exclusiveMessagesText } from '../../../wire/model/permissions/refusals.ts'
import type { MessageRef } from '../../../wire/model/queued-message.ts'
import { isConfinedToHosts, mayUseHost, prefixOf, ROOT_HOST } from '../../../wire/model/virtual-host.ts'
import { describeIdentity } from '../../auth/identity.ts'
import type { Machine, MessageCopy, QueueStats } from '../../machine/index.ts'
import type { ClientSession } from '../client-session.ts'
import { CustomerView } from '../customer-view.ts'

/**
 * Throws MeshError Forbidden, or Precondition for another session's exclusive queue, unless the user may run the query.
 */
// biome-ignore lint/suspicious/noConfusingVoidType: plain `void` would accept a function that returns false to deny.
export type Permission<Query> = (query: Query, permissions: QueryPermissions) => void | undefined

export const anyone: Permission<unknown> = () => {}

export function needs(permission: Need): Permission<unknown> {
  return (_, { session }) => session.require(permission)
}

/** The permission check for listings that are filtered per user: it needs `observe`, or `read` for some name. */
export const filteredListing: Permission<unknown> = (_, { session }) => {
  if (!session.may('read')) session.require('observe')
}

/** Checks the queries of one session. Each call uses the current permissions and the current state. */
export class QueryPermissions {
  readonly session: ClientSession
  readonly #machine: Machine

  constructor(session: ClientSession, machine: Machine) {
    this.session = session
    this.#machine = machine
  }

  /** Undefined unless the client is a customer. */
  get customer(): CustomerView | undefined {
    return this.session.isCustomer ? new CustomerView((queue) => this.reads(queue)) : undefined
  }

  /** Returns messages that the client may read, as it may see them. */
  shown<Message extends OutgoingDelivery>(messages: readonly Message[]): Message[] {
    const { customer } = this
    return messages.map((message) => customer?.message(message) ?? message)
  }

  shownJob<Row extends JobRow>(row: Row, queue: string): Row {
    return this.customer?.job(row, queue) ?? row
  }

  reads(queue: string): boolean {
    const owner = this.#machine.queues.ownerOf(queue)
    if (owner === undefined) return this.session.may('read', queue)
    if (owner !== this.session.attachment.session) return this.session.may('admin')
    // If the session's exclusive queue is a stream group, the user must also be allowed to read the stream.
    return this.#machine.users.sourceOf(queue) === undefined || this.session.may('read', queue)
  }

  /**
   * Whether the client may follow these jobs without `read`: it is a principal with claims, may send to the queue, and
   * has sent them itself. Its dedup ids name only its own messages.
   */
  follows(queue: string, jobs: readonly MessageRef[]): boolean {
    return this.#mayFollow(queue, jobs) && jobs.every((job) => 'dedupId' in job || this.hasSent(job))
  }

  #mayFollow(queue: string, jobs: readonly MessageRef[]): boolean {
    return jobs.length > 0 && hasClaims(this.session.principal) && this.session.may('write', queue)
  }

  refuseJobs(queue: string, jobs: readonly MessageRef[]): never {
    if (!this.#mayFollow(queue, jobs)) this.refuseMessages(queue)
    // An error that names `read` would lead the operator to open every customer's jobs to all.
    const which = `only the jobs that it has sent itself, in its last ${limits.sendersPerPrincipalMax} sessions`
    throw new MeshError(
      'Forbidden',
      `in the queue '${queue}', the user '${this.session.principal}' can follow ${which}`,
    )
  }

  hasSent({ session }: { readonly session: number }): boolean {
    return this.#machine.sessions.senderOf(session) === this.session.principal
  }

  /** Translates the client's dedup ids to the stored ones. A reader of the queue also finds those of other users. */
  storedRefs(queue: string, refs: readonly MessageRef[] = []): readonly MessageRef[] {
    const { principal } = this.session
    if (!hasClaims(principal)) return refs
    return refs.flatMap<MessageRef>((ref) =>
      'dedupId' in ref ? [{ dedupId: ownDedupId(principal, ref.dedupId) }, ...(this.reads(queue) ? [ref] : [])] : ref,
    )
  }

  seesQueue(queue: string): boolean {
    return this.session.may('observe') || this.reads(queue)
  }

  seesStream(stream: string): boolean {
    return this.session.may('observe') || this.session.may('read stream', stream)
  }

  /** Throws unless the user may read this key of the stream or store, or all of it if there is no key. */
  requireKey(stream: string, key: string | undefined): void {
    const { session } = this
    const { users } = this.#machine
    const user = session.user.kind === 'user' ? users.permissionsOf(session.principal) : undefined
    if (key === undefined || user === undefined || !hasKeyPatterns(user, stream)) session.require('read stream', stream)
    else if (!mayReadKey(user, stream, key, users))
      throw new MeshError('Forbidden', keyRefusalText(session.principal, user, stream, key, users))
  }

  seesOffsets(group: string, stream: string): boolean {
    return (
      this.session.may('observe') || (this.session.may('read group', group) && this.session.may('read stream', stream))
    )
  }

  /** Without `observe`, a user sees the policies of the virtual hosts to which it may connect. */
  seesPoliciesOf(virtualHost: string): boolean {
    if (this.session.may('observe')) return true
    const user = this.#machine.users.permissionsOf(this.session.principal)
    if (user === undefined || !this.session.may('see')) return false
    return virtualHost === ROOT_HOST
      ? !isConfinedToHosts(user, this.#machine.routing.prefixes)
      : mayUseHost(user, prefixOf(virtualHost))
  }

  seesExchange(exchange: string): boolean {
    return this.session.may('observe') || this.session.may('read', exchange)
  }

  /** Whether the queue is exclusive to another session, and the user may not know of it. */
  isHidden(queue: string): boolean {
    return this.#machine.queues.ownerOf(queue) !== undefined && !this.seesQueue(queue)
  }

  /** Whether the user may access the dead letters that came from the queue `origin`, whichever queue holds them now. */
  seesOrigin(origin: string, formerOwner?: string): boolean {
    return this.#machine.queues.mayHaveDeadLettersOf(this.session.principal, origin, formerOwner)
  }

  seesCopy({ queue, isDead, deaths: [last] }: MessageCopy): boolean {
    if (this.seesQueue(queue)) return true
    return (
      isDead &&
      last !== undefined &&
      this.#machine.queues.keepsDeadLetters(queue) &&
      this.seesOrigin(last.queue, last.owner)
    )
  }

  /**
   * Returns the part of a queue's stats that the user may see. A user may have access to a queue only because it holds
   * the user's dead letters. Such a user sees only the number of those dead letters, and the user's own redrives.
   */
  stats(stats: QueueStats): QueueStats {
    const { queue, durable, exclusive, paused } = stats
    if (this.seesQueue(queue)) return stats
    const ready = this.deadLetters(queue).reduce((sum, { messages }) => sum + messages, 0)
    const redrives = this.#redrivesIn(stats)
    const none = { unsettled: 0, delayed: 0, consumers: 0, bindings: [] }
    const counters = { published: 0, delivered: 0, settled: 0, redelivered: 0, deadLettered: 0 }
    return { queue, durable, exclusive, paused, ready, ...none, ...counters, ...(redrives.length > 0 && { redrives }) }
  }

  deadLetters(queue: string): ReturnType<Machine['queues']['deadLetters']> {
    const counts = this.#machine.queues.deadLetters(queue)
    return this.seesQueue(queue) ? counts : counts.filter((count) => this.seesOrigin(count.queue))
  }

  /** Returns the part of the status that the user may see, and adds the user's own permissions to it. */
  status(status: ClusterStatus): ClusterStatus {
    const { kind, name, identity, principal } = this.session.user
    const user = kind === 'user' ? this.#machine.users.permissionsOf(this.session.principal) : undefined
    const login = {
      user: name,
      ...(identity && { identity: describeIdentity(identity) }),
      ...(principal && { placeholders: placeholdersOf(principal) }),
      ...(user && this.#machine.users.stored(name)?.scram && { hasScram: true }),
    }
    const own = user && { permissions: { rights: user.rights, denied: user.denied }, login }
    if (this.session.may('observe')) return own === undefined ? status : { ...status, ...own }
    const { node, version, machine } = status
    return { node, version, machine, ...own }
  }

  /** Whether dead letters of the user's queues are in this queue, or may be routed to it. */
  hasDeadLettersIn(queue: string): boolean {
    const machine = this.#machine
    if (!this.session.may('read') || !machine.queues.keepsDeadLetters(queue)) return false
    if (queue === DEAD_LETTERS || this.#redrivesIn(machine.queues.statsWithoutBindings(queue)!).length > 0) return true
    const origins = [
      ...machine.queues.deadLetters(queue).map((count) => count.queue),
      ...machine.queues.deadLetterSources(queue),
    ]
    return origins.some((origin) => this.seesOrigin(origin))
  }

  #redrivesIn({ redrives = [] }: Pick<QueueStats, 'redrives'>): NonNullable<QueueStats['redrives']> {
    return redrives.filter(({ user }) => user === this.session.principal)
  }

  /** A Redis stream in memory is a key, and no stream of the cluster. */
  requireEntries(name: string): void {
    this.session.require(this.#machine.streams.idOf(name) === undefined ? 'read' : 'read stream', name)
  }

  requireMessages(queue: string): void {
    if (!this.reads(queue)) this.refuseMessages(queue)
  }

  refuseMessages(queue: string): never {
    this.session.require('read', queue)
    throw new MeshError('Forbidden', exclusiveMessagesText(queue))
  }

  /**
   * Throws unless the user may see the queue's stats. The error is the same as for a command on the queue,
   * so AMQP clients get RESOURCE_LOCKED if the queue is exclusive to another session.
   */
  requireStats(queue: string): void {
    if (this.seesQueue(queue)) return
    this.session.require('read', queue)
    throw new MeshError('Precondition', `the queue '${queue}' is exclusive to another session`)
  }
}

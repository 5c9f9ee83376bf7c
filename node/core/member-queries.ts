/** Asks the members about their status, resources and client connections, and answers when another one asks (ADR 57). */

import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import type { ConnectionRow } from '../../wire/frames/queries.ts'
import type { NodeResources, SocketDetails } from '../../wire/model/management/member.ts'
import type { MemberRequests, TopicWithoutResponder } from '../../wire/model/management/services.ts'
import { truncate } from '../../wire/values/truncate.ts'
import { describeIdentity } from '../auth/identity.ts'
import { systemClock } from '../base/clock.ts'
import { MEMBERS_WAIT_MS, type MemberStatuses } from '../base/member-statuses.ts'
import type { NodeStatus } from '../base/node-status.ts'
import { inSlices } from '../base/time-slice.ts'
import type { FetchClient } from '../checkpointing/fetch-client.ts'
import { otherMembers } from '../checkpointing/lost-entries.ts'
import { formatHostPort } from '../config/address.ts'
import type { ClientSession } from '../gateway/client-session.ts'
import type { Gateway } from '../gateway/gateway.ts'
import type { Members } from '../gateway/queries/listings.ts'
import { FOLLOWED } from '../gateway/queries/use.ts'
import { type MemberAnswers, type MemberQuery, queryVersions } from '../peers/member-query.ts'
import type { Replica } from '../replica/replica.ts'
import type { RequestStats } from '../requests/request-stats.ts'
import { topicsWithoutResponder } from '../requests/services.ts'

/** How many times a query is sent to a member that does not answer. */
const TRIES_MAX = 2
/** The list of connections shows this much of a Redis client's name. */
const NAME_CHARS_MAX = 200
/** The members get this much of a search text. */
const SEARCH_CHARS_MAX = 1_000

type RedisClients = MemberAnswers['redisClients']

export interface MemberQueriesOptions {
  readonly own: string
  readonly clock: Clock
  readonly replica: Pick<Replica, 'machine' | 'membership'>
  readonly gateway: Pick<Gateway, 'session' | 'allSessions' | 'closeConnection' | 'reads'>
  readonly requestStats: Pick<RequestStats, 'recent'>
  readonly client: Pick<FetchClient, 'request'>
  readonly isConnected: (peer: string) => boolean
  /** The newest machine version that the release of a connected peer knows. */
  readonly versionOf: (peer: string) => number | undefined
  readonly operations: () => {
    prepare(operation: string, hasLogin: boolean): MemberAnswers['prepare']
    poll(ticket: number): MemberAnswers['poll']
  }
  readonly describeProcess: (() => NodeResources['process']) | undefined
  readonly status: () => NodeStatus
}

export class MemberQueries implements Members {
  readonly #options: MemberQueriesOptions
  readonly #pending = new Set<AbortController>()
  #listRedisClients: ((user: string | null) => Promise<RedisClients>) | undefined
  /** The requests to list Redis connections that have not started yet, by user. */
  readonly #waitingListings = new Map<string | null, Promise<RedisClients[]>>()
  #lastListing: Promise<unknown> = Promise.resolve()
  #statuses: Promise<MemberStatuses> | undefined

  constructor(options: MemberQueriesOptions) {
    this.#options = options
  }

  stop(): void {
    for (const each of this.#pending) each.abort()
  }

  async resources(): Promise<NodeResources[]> {
    const nodes = this.#members
    const answers = await Promise.all(nodes.map((node) => this.ask(node, { kind: 'resources' })))
    const lags = new Map(answers.flatMap((answer) => answer?.lags ?? []))
    return nodes.map((node, i) => {
      const { lags: _, ...resources } = answers[i] ?? { node, problem: 'the member does not answer' }
      const lagEntries = lags.get(node)
      return { ...resources, ...(lagEntries !== undefined && { lagEntries }) }
    })
  }

  /** Collects the statuses of all nodes that this one lists. Concurrent callers share the answers. */
  statuses(): Promise<MemberStatuses> {
    this.#statuses ??= this.#collectStatuses().finally(() => (this.#statuses = undefined))
    return this.#statuses
  }

  async #collectStatuses(): Promise<MemberStatuses> {
    const { isConnected, own, status } = this.#options
    const ownStatus = status()
    const others = ownStatus.members.map(({ id }) => id).filter((id) => id !== own && isConnected(id))
    const older = others.filter((id) => !this.#knows(id, 'status'))
    const answers = await this.#askBriefly(others, { kind: 'status' })
    const statuses = answers.flatMap((answer) => (answer === undefined ? [] : [JSON.parse(answer) as NodeStatus]))
    return { statuses: [ownStatus, ...statuses], older }
  }

  /** Asks several members, and waits only briefly for one that may be frozen. */
  async #askBriefly<Query extends MemberQuery>(nodes: readonly string[], query: Query) {
    const stop = new AbortController()
    const cancelTimer = this.#options.clock.setTimer(MEMBERS_WAIT_MS, () => stop.abort())
    const answers = await Promise.all(nodes.map((node) => this.ask(node, query, stop.signal)))
    cancelTimer()
    return answers
  }

  async describe(rows: readonly ConnectionRow[]): Promise<ConnectionRow[]> {
    const details = new Map<number, SocketDetails | undefined>()
    const askNode = async (node: string): Promise<void> => {
      const sessions = rows.filter((row) => row.node === node).map(({ session }) => session)
      const answer = await this.ask(node, { kind: 'describe', sessions })
      for (const [i, session] of sessions.entries()) details.set(session, answer?.[i])
    }
    await Promise.all([...new Set(rows.map(({ node }) => node))].map(askNode))
    return rows.map((row) => ({ ...row, ...details.get(row.session) }))
  }

  async search(whole: string): Promise<ReadonlySet<number>> {
    if (whole === '') return new Set()
    const text = whole.slice(0, SEARCH_CHARS_MAX)
    const answers = await Promise.all(
      this.#members.map((node) => this.ask(node, { kind: 'search', text, withNames: true })),
    )
    return new Set(answers.flatMap((sessions) => sessions ?? []))
  }

  async followed(streams: readonly number[]): ReturnType<Members['followed']> {
    const { replica } = this.#options
    const nodes = this.#members
    const answers = await Promise.all(nodes.map((node) => this.ask(node, { kind: 'followed', streams })))
    const [stream] = answers.flatMap((followed) => followed ?? [])
    if (stream !== undefined) return { stream, use: FOLLOWED }
    // A node without a boot has never had a client.
    const alive = [...replica.machine.sessions.boots()].filter(({ lost }) => !lost).map(({ node }) => node)
    const silent = nodes.find((node, i) => answers[i] === undefined && alive.includes(node))
    if (silent === undefined || streams[0] === undefined) return undefined
    return { stream: streams[0], use: `the node ${silent} does not answer, and may have a reader of it` }
  }

  async requests(text: string): Promise<Map<string, MemberRequests | undefined>> {
    const ask = async (node: string) => [node, await this.ask(node, { kind: 'requests', text })] as const
    return new Map(await Promise.all(this.#members.map(ask)))
  }

  async topicsWithoutResponder(): Promise<TopicWithoutResponder[]> {
    const reports = await this.#askBriefly(this.#members, { kind: 'requests', text: '', withoutListeners: true })
    return topicsWithoutResponder(reports, this.#options.replica.machine)
  }

  async addresses(node: string, sessions: readonly number[]): Promise<(string | undefined)[]> {
    const [details = []] = await this.#askBriefly([node], { kind: 'describe', sessions })
    return details.map(({ address }) => address)
  }

  /** Resolves with undefined if the member does not answer. */
  async amqpSessions(node: string): Promise<ReadonlySet<number> | undefined> {
    // The search compares protocols and addresses, and no address has these letters.
    const sessions = await this.ask(node, { kind: 'search', text: 'amqp' })
    return sessions && new Set(sessions)
  }

  async close(session: number): Promise<void> {
    const attachment = this.#options.replica.machine.sessions.get(session)?.attachment
    if (attachment === undefined) throw new MeshError('NotFound', `no connection has the session ${session}`)
    const { node, epoch } = attachment
    if (await this.ask(node, { kind: 'close', session, epoch })) return
    throw new MeshError('Timeout', `the connection is at the node ${node}, which does not answer`)
  }

  serveRedisClients(list: (user: string | null) => Promise<RedisClients>): void {
    this.#listRedisClients = list
  }

  /**
   * Lists the Redis connections of all members. One listing runs at a time, since members drop excess concurrent
   * queries. Callers that wait for the same user's connections share one listing.
   */
  redisClients(user: string | null): Promise<RedisClients[]> {
    const waiting = this.#waitingListings.get(user)
    if (waiting !== undefined) return waiting
    const listing = this.#lastListing.then(async () => {
      this.#waitingListings.delete(user)
      const lists = await Promise.all(this.#members.map((node) => this.ask(node, { kind: 'redisClients', user })))
      return lists.map((list = '') => list)
    })
    this.#waitingListings.set(user, listing)
    this.#lastListing = Promise.allSettled([listing]).then(() => {})
    return listing
  }

  /** Resolves with null if the member does not know the digest, and with undefined if it does not answer. */
  scriptDigest(node: string, clusterId: string, index: number): Promise<number | null | undefined> {
    return this.ask(node, { kind: 'scriptDigest', clusterId, index })
  }

  async answer(query: MemberQuery): Promise<MemberAnswers[MemberQuery['kind']]> {
    const { clock, gateway, replica, status } = this.#options
    switch (query.kind) {
      case 'resources': {
        const { node, version, diskFreeBytes, diskFull, memoryBytes, sessions, alarms, role, members, ...rest } =
          status()
        const { install, spareVoters } = rest
        const lags = members.flatMap(({ id, progress }) => (progress ? [[id, progress.lagEntries] as const] : []))
        const process = this.#options.describeProcess?.()
        const measured = {
          ...(process && { process }),
          ...(install && { install }),
          ...(spareVoters !== undefined && { spareVoters }),
          ...(diskFreeBytes !== undefined && { diskFreeBytes }),
          ...(memoryBytes !== undefined && { memoryBytes }),
          ...(role === 'leader' && { lags: [[node, 0] as const, ...lags] }),
        }
        return { node, version, ...measured, diskFull, sessions, alarms }
      }
      case 'status':
        return JSON.stringify(status())
      case 'prepare':
        return this.#options.operations().prepare(query.operation, query.hasLogin)
      case 'poll':
        return this.#options.operations().poll(query.ticket)
      case 'describe':
        return query.sessions.map((session) => this.#detailsOf(session))
      case 'search': {
        const [text, found] = [query.text.toLowerCase(), [] as number[]]
        await inSlices(clock, gateway.allSessions(), ({ socket, attachment }) => {
          const name = (query.withNames && socket.clientName?.toLowerCase()) || ''
          if ([protocolOf(socket), name, ...addressesOf(socket)].some((each) => each.includes(text)))
            found.push(attachment.session)
        })
        return found
      }
      case 'followed':
        return query.streams.filter((stream) => gateway.reads.streams.followers.has(stream))
      case 'requests':
        return await this.#options.requestStats.recent(query.text, query.withoutListeners)
      case 'redisClients':
        return this.#listRedisClients?.(query.user) ?? ''
      case 'scriptDigest':
        if (replica.membership?.clusterId !== query.clusterId) return null
        return replica.machine.redis.scriptDigestAt(query.index) ?? null
      case 'close':
        gateway.closeConnection(query.session, query.epoch)
        return true
    }
  }

  get #members(): string[] {
    const { own, replica } = this.#options
    return [own, ...otherMembers(replica.membership, own)].sort()
  }

  #detailsOf(id: number): SocketDetails {
    const session = this.#options.gateway.session(id)
    if (session === undefined) return {}
    const { socket, ageMs, user, throttle } = session
    const [address] = addressesOf(socket)
    // The session for HTTP requests serves many tokens, and has only their common claims.
    const identity = user.identity ? describeIdentity(user.identity) : user.principal
    const [sockets, amqp] = [socket.sharedBy?.size, socket.amqp]
    return {
      protocol: protocolOf(socket),
      ...(socket.clientName !== undefined && { client: truncate(socket.clientName, NAME_CHARS_MAX) }),
      ...(address && { address }),
      ...(identity && { identity }),
      ...(throttle.isThrottled && { isThrottled: true }),
      ...(sockets !== undefined && { sockets }),
      ...(amqp && { amqp }),
      ageMs: socket.openedMs === undefined ? ageMs : Math.floor(systemClock.now() - socket.openedMs),
    }
  }

  #knows(peer: string, kind: MemberQuery['kind']): boolean {
    return (this.#options.versionOf(peer) ?? 0) >= (queryVersions[kind] ?? 0)
  }

  /**
   * Sends the query to a member, which may be this node. Resolves with undefined if the member does not answer, or if its
   * release does not know the query.
   */
  async ask<Query extends MemberQuery>(
    node: string,
    query: Query,
    signal?: AbortSignal,
  ): Promise<MemberAnswers[Query['kind']] | undefined> {
    const { client, isConnected, own } = this.#options
    if (node === own) return (await this.answer(query)) as MemberAnswers[Query['kind']]
    if (!isConnected(node) || !this.#knows(node, query.kind)) return undefined
    const stop = new AbortController()
    this.#pending.add(stop)
    const stopped = signal === undefined ? stop.signal : AbortSignal.any([signal, stop.signal])
    const answer = await client.request(node, { what: 'member', query }, stopped, TRIES_MAX)
    this.#pending.delete(stop)
    return answer?.what === 'member' ? (answer.value as MemberAnswers[Query['kind']]) : undefined
  }
}

/** An empty protocol marks a session for publishes over HTTP. */
function protocolOf({ protocol = 'sdk' }: ClientSession['socket']): string {
  return protocol || 'http'
}

function* addressesOf(socket: ClientSession['socket']): Iterable<string> {
  for (const { remoteAddress, remotePort: port } of socket.sharedBy ?? [
    { remoteAddress: socket.address, remotePort: socket.port },
  ]) {
    const host = remoteAddress?.replace(/^::ffff:/, '')
    if (host !== undefined) yield port === undefined ? host : formatHostPort({ host, port })
  }
}

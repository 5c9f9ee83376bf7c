/**
 * The full mesh: two sockets per pair of nodes, one dialed by each. Bulk traffic (appends, forwarded frames,
 * request-reply) uses the socket that this node accepted, because a server's WebSocket frames are not masked. Control
 * traffic (votes, heartbeats, responses) uses the socket that this node dialed, so that bulk traffic never delays a
 * heartbeat (trap 45). While one socket is missing, the other carries both.
 *
 * The mesh also detects dead processes: a connection closes and the redial is refused. It notifies Raft, which then
 * need not wait for a lease to expire. Of two processes with the same node id, the mesh keeps one and sends the other
 * the reason for its rejection (duplicate-id.ts).
 *
 * The peers are the nodes that `follow` has named last, and unlisted ones, which stay while they are connected. An
 * unlisted peer has dialed in, or was a member. It may be a member that this node's log does not list yet, or a node
 * that has yet to learn of its removal.
 *
 * The mesh does not retransmit. Raft and the router do.
 */
import type { Member, Message, Transport } from '../../raft/index.ts'
import { Dialer } from './dialer.ts'
import { type Candidate, hasPrecedence, isSameProcess, needsAddressCheck } from './duplicate-id.ts'
import { EnvelopeKind, readEnvelopes } from './envelope.ts'
import {
  decodeFetchRequest,
  decodeFetchResponse,
  encodeFetchRequest,
  encodeFetchResponse,
  type FetchRequest,
  type FetchResponse,
} from './fetch-codec.ts'
import { isOfAnotherCluster, type MemberCall, type PeerIdentity } from './handshake.ts'
import { Listener } from './listener.ts'
import { type CallResult, MemberCaller } from './member-calls.ts'
import type { MeshOptions, PeerSocket } from './mesh-options.ts'
import type { PeerConnection } from './peer-connection.ts'
import type { MeshNode } from './ports.ts'
import { readRaftMessage, writeRaftMessage } from './raft-codec.ts'
import { decodeReplacement, encodeReplacement, type Replacement } from './replaced-codec.ts'
import {
  decodeNotes,
  decodeReplies,
  decodeRequests,
  encodeNotes,
  encodeReplies,
  encodeRequests,
  type PeerNote,
  type PeerReply,
  type PeerRequest,
} from './request-codec.ts'

type Direction = 'dialed' | 'accepted'

interface Peer {
  readonly id: string
  readonly dialer: Dialer
  dialed: PeerConnection | undefined
  accepted: PeerConnection | undefined
  /**
   * When a request or reply last took the fallback connection, which this node has dialed. Requests and replies
   * normally take the connection that the peer has dialed.
   */
  fallbackUsedMs: number
  /**
   * The peer's process that has most recently announced its shutdown. Once the connections of that process have closed,
   * no new connection to it is kept.
   */
  stopping: PeerIdentity | undefined
  /** The peer's process is down, as indicated by a refused redial. */
  down: boolean
  /**
   * A process that has dialed in with this member's id, but with an unknown data directory. This node has yet to reach
   * it at the member's address. `calls` counts how often the process has dialed in.
   */
  caller: PeerIdentity | undefined
  calls: number
  /** The last process with this member's id that was rejected, so that each rejection is logged only once. */
  refused: PeerIdentity | undefined
  /** The last reason that the peer gave for rejecting this node, so that the same reason is not logged again. */
  why: string
}

const CONTROL = new Set<Message['type']>([
  'voteRequest',
  'voteResponse',
  'appendResponse',
  'heartbeat',
  'heartbeatResponse',
  'readRequest',
  'readResponse',
  'installRequest',
  'timeoutNow',
])

/**
 * While more than this many bytes wait to be sent to a peer, answers to its fetches (checkpoint chunks, entries, pages)
 * are dropped. This leaves room for Raft's appends. The peer repeats its fetch.
 */
const FETCH_BUFFER_BYTES_MAX = 2 * 1024 * 1024

/**
 * A process with a member's id and an unknown data directory is accepted only once this node has reached it at the
 * member's address. If the process dials in this many times before that, it is rejected. With backoff, the attempts
 * take about a third of a second.
 */
const DIAL_INS_MAX = 6

/** A refused peer dials again within a second. So one that has not been refused for this long has stopped. */
const REFUSED_MS = 5_000

/** With this many peers, no further unlisted one is accepted. */
const PEERS_MAX = 64

export class Mesh implements Transport {
  readonly #options: MeshOptions
  /** The parts of the node that receive the mesh's messages. Set by `start`, before any connection exists. */
  #node!: MeshNode
  readonly #peers = new Map<string, Peer>()
  readonly #listener: Listener
  readonly #caller: MemberCaller
  /** When each member was last refused because of its release, monotonic milliseconds. */
  readonly #outdatedAtMs = new Map<string, number>()
  /** The node of another cluster that has dialed this one last. */
  #foreign: { readonly node: string; readonly atMs: number } | undefined
  #isStarted = false
  #isStopped = false

  constructor(given: MeshOptions) {
    const options = {
      ...given,
      knownBootOf: (node: string) => this.#node.dataLossGuard.knownBootOf(node),
      excusesSilence: () => this.#node.replica.driver.excusesSilence,
      onOutdated: (node: string) => void (this.#peers.has(node) && this.#outdatedAtMs.set(node, given.clock.now())),
      onForeign: (node: string) => {
        this.#foreign = { node, atMs: given.clock.now() }
      },
    }
    this.#options = options
    this.#caller = new MemberCaller(options)
    this.#listener = new Listener(options, {
      urlOf: (peer) => this.urlOf(peer.node) ?? this.#unlistedUrl(peer),
      onConnection: (connection) => this.#onConnection(connection, 'accepted'),
      onCall: (caller, call) => this.#node.memberRequests.answer(caller, call),
    })
  }

  start(node: MeshNode): void {
    this.#node = node
    this.#isStarted = true
    for (const { dialer } of this.#peers.values()) dialer.start()
  }

  /** Dials these nodes from now on, and forgets the other peers that are not connected. Call it regularly. */
  follow(urls: ReadonlyMap<string, string>): void {
    if (this.#isStopped) return
    for (const [id, url] of urls) {
      const { dialer, dialed } = this.#peers.get(id) ?? this.#addPeer(id, url)
      if (dialer.url === url) continue
      dialer.moveTo(url)
      dialed?.close()
    }
    for (const { id, dialer } of this.#peers.values()) {
      if (urls.has(id) || this.connected(id)) continue
      dialer.stop()
      this.#peers.delete(id)
      this.#outdatedAtMs.delete(id)
    }
  }

  #addPeer(id: string, url: string): Peer {
    const peer: Peer = {
      id,
      dialer: new Dialer(this.#options, id, url, {
        onConnection: (connection) => this.#onConnection(connection, 'dialed'),
        onRefused: () => this.#refused(id),
      }),
      dialed: undefined,
      accepted: undefined,
      fallbackUsedMs: Number.NEGATIVE_INFINITY,
      stopping: undefined,
      down: false,
      caller: undefined,
      calls: 0,
      refused: undefined,
      why: '',
    }
    this.#peers.set(id, peer)
    if (this.#isStarted) peer.dialer.start()
    return peer
  }

  #unlistedUrl(peer: PeerIdentity): string | undefined {
    const hasRoom = this.#peers.size < PEERS_MAX && peer.node !== this.#options.self.node
    return hasRoom ? this.#node.addresses.ofUnlisted(peer) : undefined
  }

  #addUnlisted(identity: PeerIdentity): Peer | undefined {
    const url = this.#unlistedUrl(identity)
    return url === undefined ? undefined : this.#addPeer(identity.node, url)
  }

  get self(): PeerIdentity {
    return this.#options.self
  }

  /** The address at which this node dials the peer. */
  urlOf(peer: string): string | undefined {
    return this.#peers.get(peer)?.dialer.url
  }

  /** Calls the node at `url`, which need not be a peer. Resolves with the reason if it gives no answer. */
  call(url: string, call: MemberCall): Promise<CallResult | string> {
    return this.#caller.call(url, call)
  }

  stop(): void {
    this.#isStopped = true
    this.#listener.stop()
    this.#caller.stop()
    for (const { dialer, dialed, accepted } of this.#peers.values()) {
      dialer.stop()
      dialed?.close()
      accepted?.close()
    }
  }

  /** Starts the handshake on a socket on which another node has dialed this one. Call it only after `start`. */
  accept(socket: PeerSocket): void {
    this.#listener.accept(socket)
  }

  connected(peer: string): boolean {
    const { dialed, accepted } = this.#peers.get(peer) ?? {}
    return (dialed ?? accepted) !== undefined
  }

  /** The peer's wall-clock time minus this node's monotonic time. Undefined until the peer has sent its time. */
  clockOffset(peer: string): number | undefined {
    return this.#connections(peer).find(({ clockOffsetMs }) => clockOffsetMs !== undefined)?.clockOffsetMs
  }

  /**
   * The identities that the peer has sent on its open connections. The connection that this node dialed comes first.
   * The identities differ if two processes use the same node id.
   */
  identities(peer: string): readonly PeerIdentity[] {
    return this.#connections(peer).map((connection) => connection.peer)
  }

  /** Called when this node's cluster id becomes known. Closes connections to nodes of other clusters. */
  clusterKnown(): void {
    const { self } = this.#options
    for (const id of this.#peers.keys()) {
      for (const connection of this.#connections(id)) if (isOfAnotherCluster(self, connection.peer)) connection.close()
    }
  }

  /** The connection that this node dialed, which carries the control traffic, comes first. */
  #connections(peer: string): PeerConnection[] {
    const { dialed, accepted } = this.#peers.get(peer) ?? {}
    return [dialed, accepted].filter((connection) => connection !== undefined)
  }

  /** The members that are running, but are refused because they are too old or held back too far. */
  outdated(): string[] {
    const sinceMs = this.#options.clock.now() - REFUSED_MS
    return [...this.#outdatedAtMs].filter(([id, atMs]) => atMs > sinceMs && !this.connected(id)).map(([id]) => id)
  }

  /** A node of another cluster of the same name that keeps dialing this one. */
  foreignDialer(): string | undefined {
    const foreign = this.#foreign
    return foreign !== undefined && foreign.atMs > this.#options.clock.now() - REFUSED_MS ? foreign.node : undefined
  }

  down(peer: string): boolean {
    return this.#peers.get(peer)?.down === true
  }

  /** Drops the message if there is no connection. An append is also dropped if the send buffer is full. */
  send(message: Message): void {
    const peer = this.#peers.get(message.to)
    if (peer === undefined) return
    const connection = CONTROL.has(message.type) ? (peer.dialed ?? peer.accepted) : this.#bulk(peer)
    if (connection === undefined) return
    if (message.toIncarnation !== '' && message.toIncarnation !== connection.peer.incarnation) return
    connection.write((writer) => writeRaftMessage(writer, this.#options.group, message))
  }

  /**
   * Sends a log frame to the leader, or drops it if there is no connection or its send buffer is full. The router
   * resends frames that are not applied.
   */
  forward(to: string, frame: Uint8Array): void {
    this.#sendBulk(to, EnvelopeKind.forward, frame)
  }

  /**
   * Sends request-reply requests to another node. Returns false if no connection is available or its send buffer is
   * full, as do the methods for replies and notes.
   */
  sendRequests(to: string, requests: readonly PeerRequest[]): boolean {
    return this.#sendBulk(to, EnvelopeKind.requests, encodeRequests(requests))
  }

  sendReplies(to: string, replies: readonly PeerReply[]): boolean {
    return this.#sendBulk(to, EnvelopeKind.replies, encodeReplies(replies))
  }

  sendNotes(to: string, notes: readonly PeerNote[]): boolean {
    return this.#sendBulk(to, EnvelopeKind.notes, encodeNotes(notes))
  }

  sendBroadcasts(to: string, payload: Uint8Array): boolean {
    return this.#sendBulk(to, EnvelopeKind.broadcasts, payload)
  }

  get peerIds(): readonly string[] {
    return [...this.#peers.keys()]
  }

  /**
   * Whether a notification sent now could overtake requests or replies that were sent to the peer in the last
   * `withinMs`. That is possible if those took the fallback connection, and the usual connection has since reopened.
   */
  mayOvertake(to: string, withinMs: number): boolean {
    const peer = this.#peers.get(to)
    return peer?.accepted !== undefined && this.#options.clock.now() - peer.fallbackUsedMs < withinMs
  }

  /**
   * Sends a query for checkpoint chunks, entries or pages. Returns false when there is no connection to the node, or
   * its send buffer is full, as does `sendFetchResponse`.
   */
  sendFetchRequest(to: string, request: FetchRequest): boolean {
    return this.#sendBulk(to, EnvelopeKind.fetchRequest, encodeFetchRequest(request))
  }

  sendFetchResponse(to: string, response: FetchResponse): boolean {
    const bytesMax = Math.min(FETCH_BUFFER_BYTES_MAX, this.#options.bufferBytesMax)
    return this.#sendBulk(to, EnvelopeKind.fetchResponse, encodeFetchResponse(response), bytesMax)
  }

  /**
   * Tells a node that its data directory was replaced. The notice goes only to the incarnation `to`, and is dropped if
   * there is no connection to it.
   */
  sendReplaced(to: Member, notice: Replacement): void {
    const connection = this.#connections(to.id).find(({ peer }) => peer.incarnation === to.incarnation)
    if (connection !== undefined) this.#writeReplaced(connection, notice)
  }

  #writeReplaced(connection: PeerConnection, notice: Replacement): void {
    const { id: group, incarnation: groupIncarnation } = this.#options.group
    const head = { kind: EnvelopeKind.replaced, flags: 0, group, groupIncarnation }
    connection.write((writer) => writer.add(head, encodeReplacement(notice)))
  }

  #sendBulk(to: string, kind: number, payload: Uint8Array | readonly Uint8Array[], bytesMax?: number): boolean {
    const peer = this.#peers.get(to)
    const connection = peer && this.#bulk(peer, bytesMax)
    if (connection === undefined) return false
    const { id, incarnation } = this.#options.group
    const parts = payload instanceof Uint8Array ? [payload] : payload
    if (connection === peer!.dialed && (kind === EnvelopeKind.requests || kind === EnvelopeKind.replies)) {
      peer!.fallbackUsedMs = this.#options.clock.now()
    }
    connection.write((writer) => writer.add({ kind, flags: 0, group: id, groupIncarnation: incarnation }, ...parts))
    return true
  }

  #bulk(peer: Peer, bytesMax = this.#options.bufferBytesMax): PeerConnection | undefined {
    const connection = peer.accepted ?? peer.dialed
    return connection !== undefined && connection.bufferedBytes <= bytesMax ? connection : undefined
  }

  /**
   * Takes a connection into use after its handshake. The connection is closed instead if the peer is unknown or
   * shutting down, or if another process with the same node id has precedence.
   */
  #onConnection(connection: PeerConnection, direction: Direction): void {
    if (this.#isStopped) return connection.close()
    this.#node.bootstrapGuard.onPeer(connection.peer)
    const peer = this.#peers.get(connection.peer.node) ?? this.#addUnlisted(connection.peer)
    if (peer === undefined) {
      // A node that joins dials before the leader has added it. If it is not added, its own log says why.
      const { clusterId, node, url } = connection.peer
      const mayJoin = clusterId === undefined && url !== undefined && this.#node.addresses.trusts(url)
      this.#options.logger[mayJoin ? 'debug' : 'warn']('refused a peer that is not a member', { peer: node })
      connection.close()
      return
    }
    // Close a new connection to a peer that is shutting down and has already closed its other connections. Replies sent
    // on this connection would be lost.
    if (peer.stopping !== undefined && isSameProcess(peer.stopping, connection.peer) && !this.connected(peer.id)) {
      if (direction === 'dialed') connection.onClose(() => peer.dialer.redial())
      return connection.close()
    }
    const existing = this.#connections(peer.id).find((other) => !isSameProcess(other.peer, connection.peer))
    const newcomer = this.#candidate(peer, connection, direction)
    if (existing !== undefined) {
      const running = this.#candidate(peer, existing, existing === peer.dialed ? 'dialed' : 'accepted')
      if (!hasPrecedence(newcomer, running)) return this.#probeExisting(peer, connection, direction, existing)
      this.#displace(peer, existing, connection)
      return this.#onConnection(connection, direction)
    }
    if (needsAddressCheck(newcomer)) {
      peer.dialer.dialNow()
      if (peer.caller === undefined || !isSameProcess(peer.caller, connection.peer)) peer.calls = 0
      peer.caller = connection.peer
      // The caller may be a member with an emptied data directory that this node has not dialed yet, so allow a few
      // attempts. If this node still cannot reach the caller at the member's address, the caller runs elsewhere and is
      // refused.
      if (++peer.calls < DIAL_INS_MAX) return connection.close()
      this.#refuse(
        peer,
        connection,
        direction,
        `'${peer.id}' is another directory, and yours does not answer at ${peer.dialer.url}`,
      )
    } else this.#adopt(peer, connection, direction)
  }

  #candidate(peer: Peer, { peer: identity }: PeerConnection, direction: Direction): Candidate {
    const isAtAddress =
      direction === 'dialed' || (peer.dialed !== undefined && isSameProcess(peer.dialed.peer, identity))
    return { identity, listing: this.#node.replacer.listing(identity), isAtAddress }
  }

  /**
   * Decides between two processes with the same node id by pinging the one on the existing connection. If it responds
   * within half a ping interval, the new connection is refused; otherwise the new connection replaces the existing one.
   */
  #probeExisting(peer: Peer, connection: PeerConnection, direction: Direction, existing: PeerConnection): void {
    connection.pause()
    existing.ping(this.#options.pingIntervalMs / 2, (isAlive) => {
      connection.resume()
      if (!connection.open) {
        if (direction === 'dialed') peer.dialer.redial()
      } else if (isAlive && this.#connections(peer.id).includes(existing)) {
        const { incarnation, place = 'another place' } = existing.peer
        this.#refuse(peer, connection, direction, `'${peer.id}' is already running: directory ${incarnation}, ${place}`)
      } else {
        this.#displace(peer, existing, connection)
        this.#onConnection(connection, direction)
      }
    })
  }

  /**
   * Closes the connection of a process that has lost its node id to another process, and tells it which data directory
   * now has that id.
   */
  #displace(peer: Peer, connection: PeerConnection, successor: PeerConnection): void {
    for (const direction of ['dialed', 'accepted'] as const) {
      if (peer[direction] !== connection) continue
      peer[direction] = undefined
      const { incarnation, place = 'another place' } = successor.peer
      this.#refuse(peer, connection, direction, `'${peer.id}' is directory ${incarnation} now, ${place}`)
    }
    if (!this.connected(peer.id)) this.#node.requests.onLost(peer.id)
  }

  /** Both sides log the reason, since an operator may read either log. */
  #refuse(peer: Peer, connection: PeerConnection, direction: Direction, why: string): void {
    const { node, incarnation, place } = connection.peer
    if (peer.refused === undefined || !isSameProcess(peer.refused, connection.peer)) {
      peer.refused = connection.peer
      const fields = { peer: node, directory: incarnation, place, why }
      this.#options.logger.warn('refused a second process with the name of a member', fields)
    }
    const notice = this.#node.replacer.replacementNotice(connection.peer)
    if (notice !== undefined) this.#writeReplaced(connection, notice)
    if (direction === 'dialed') connection.onClose(() => peer.dialer.redial())
    connection.refuse(why)
  }

  #adopt(peer: Peer, connection: PeerConnection, direction: Direction): void {
    // Close any previous connection in this direction, since it may be half-open.
    peer[direction]?.close()
    peer[direction] = connection
    connection.onClose((why) => {
      if (peer[direction] !== connection) return
      peer[direction] = undefined
      this.#logRejection(peer, why)
      if (direction === 'dialed') peer.dialer.redial()
      if (this.connected(peer.id)) this.#notifyRoute(peer.id)
      else this.#node.requests.onLost(peer.id)
    })
    if (connection.peer.knownBoot !== undefined)
      this.#node.dataLossGuard.onKnownBoot(peer.id, connection.peer.knownBoot)
    connection.onMessage((message) => this.#receive(message, connection.peer))
    this.#options.logger.debug('peer link open', { peer: peer.id, way: direction })
    peer.down = false
    this.#node.replica.driver.peerUp(peer.id)
    this.#notifyRoute(peer.id)
  }

  /** Tells the node's components that another connection now carries the bulk traffic to this peer. */
  #notifyRoute(peer: string): void {
    const { checkpointing, replica, space } = this.#node
    space.onRoute(peer)
    replica.router.onRoute(peer)
    checkpointing.onRoute()
  }

  #logRejection(peer: Peer, why: string): void {
    if (why === '' || why === peer.why) return
    peer.why = why
    this.#options.logger.warn('a peer refuses this node', { peer: peer.id, url: peer.dialer.url, why })
  }

  #refused(id: string): void {
    // A refused dial does not prove that the peer is down while a connection to it is still open: the process may
    // only have closed its listener.
    const peer = this.#peers.get(id)!
    if (this.connected(id) || peer.down) return
    peer.down = true
    this.#node.replica.driver.peerDown(id)
    this.#node.replica.onPeerDown(id)
  }

  /** Throws if the bytes are malformed, which closes the connection. */
  #receive(message: Uint8Array, peer: PeerIdentity): void {
    const { group, onVoteRequest, self } = this.#options
    const node = this.#node
    const ends = {
      from: peer.node,
      fromIncarnation: peer.incarnation,
      to: self.node,
      toIncarnation: self.incarnation,
    }
    readEnvelopes(message, (envelope) => {
      if (envelope.group !== group.id || envelope.groupIncarnation !== group.incarnation) return
      switch (envelope.kind) {
        case EnvelopeKind.forward:
          return node.replica.proposer.gather(envelope.payload)
        case EnvelopeKind.requests:
          return node.requests.onRequests(peer.node, decodeRequests(envelope.payload))
        case EnvelopeKind.replies:
          return node.requests.onReplies(decodeReplies(envelope.payload))
        case EnvelopeKind.notes: {
          const notes = decodeNotes(envelope.payload)
          if (notes.some(({ type }) => type === 'parting')) this.#peers.get(peer.node)!.stopping = peer
          node.space.onNotes(peer.node, notes)
          return node.requests.onNotes(peer.node, notes)
        }
        case EnvelopeKind.broadcasts:
          return node.broadcasts.onBroadcasts(peer.node, envelope.payload)
        case EnvelopeKind.replaced:
          return node.replacer.onReplaced(decodeReplacement(envelope.payload))
        case EnvelopeKind.fetchRequest:
          return node.checkpointing.onFetchRequest(peer.node, decodeFetchRequest(envelope.payload))
        case EnvelopeKind.fetchResponse:
          return node.checkpointing.onFetchResponse(peer.node, decodeFetchResponse(envelope.payload))
        default: {
          const raftMessage = readRaftMessage(envelope, ends)
          if (raftMessage === undefined) return
          if (raftMessage.type === 'voteRequest') onVoteRequest?.(raftMessage)
          node.replica.driver.receive(raftMessage)
        }
      }
    })
  }
}

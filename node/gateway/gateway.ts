/**
 * Manages the client connections of a node. The gateway runs their handshakes, attaches their sessions through the log,
 * performs the effects of the sessions whose sockets it holds (idea 4 of docs/internals/ARCHITECTURE.md), and detaches
 * a session when its socket closes.
 *
 * Bad input from a client causes a fault frame with an error code, and closes only that client's socket. Sockets come
 * from node/listeners/client-listener.ts, or from within the process (node/listeners/in-process-socket.ts).
 */

import type { Clock } from '../../raft/index.ts'
import { type ErrorCode, MeshError } from '../../wire/errors.ts'
import { FrameKind, PROTOCOL_VERSION } from '../../wire/frame.ts'
import type { BroadcastCall } from '../../wire/frames/broadcast.ts'
import { encodeHeartbeat, encodeSessionFrame } from '../../wire/frames/session.ts'
import { userNameOf } from '../../wire/model/permissions/principal.ts'
import { Protocol } from '../../wire/model/protocol-defaults.ts'
import { type Access, type Credentials, identityOf, principalOf, type User } from '../auth/access.ts'
import { digestToken } from '../auth/passwords.ts'
import { every, nextTick } from '../base/clock.ts'
import { SendBudget } from '../base/send-budget.ts'
import { StallWatch } from '../base/stall-watch.ts'
import type { NodeConfig } from '../config/config.ts'
import { logAudit } from '../logging/audit.ts'
import { type Attachment, type Boot, type Effect, encodeNodeCommand, type NodeCommand } from '../machine/index.ts'
import type { FrameSocket } from '../net/frame-socket.ts'
import type { BodyReader } from '../replica/body-reader.ts'
import type { ClientEffects } from '../replica/ports.ts'
import type { Replica } from '../replica/replica.ts'
import { ClientSession, type RequestHandler } from './client-session.ts'
import { clusterLabel } from './cluster-label.ts'
import { Heartbeats } from './heartbeats.ts'
import { type CheckedHello, readHello } from './hello.ts'
import { Listings } from './queries/listings.ts'
import { Queries } from './queries/queries.ts'
import type { QueriesNode } from './queries/table/row.ts'
import { SharedFrames } from './shared-frames.ts'
import type { Traffic } from './traffic.ts'

export interface GatewayOptions {
  readonly access: Access
  readonly config: NodeConfig
  readonly clock: Clock
  readonly boot: Boot
  readonly wallNow: () => number
  readonly replica: Pick<
    Replica,
    'barrier' | 'id' | 'isAlone' | 'machine' | 'membership' | 'registered' | 'router' | 'wallNow'
  >
  readonly bodies: BodyReader
  readonly traffic: Traffic
}

/**
 * The components in higher layers that the gateway calls. They are created after the gateway, so the gateway accesses
 * them only once the node runs.
 */
export interface GatewayNode extends QueriesNode {
  readonly requests: RequestHandler
  broadcastsOf?(session: ClientSession): (call: BroadcastCall) => void
}

/** The maximum number of bytes of hello frames over all pending handshakes. A hello lists all deliveries that its client holds. */
export const HELLO_BYTES_MAX = 64 * 1024 * 1024

/** A client that has sent its hello and waits for its session to be attached. */
interface Handshake {
  readonly socket: FrameSocket
  readonly user: User
  readonly hello: CheckedHello
  readonly bytes: number
}

export class Gateway implements ClientEffects {
  readonly #options: GatewayOptions
  readonly #node: GatewayNode
  readonly #listings: Listings
  readonly #queries: Queries
  readonly #sockets = new Set<FrameSocket>()
  /** The sockets of the service that embeds this node. */
  readonly #hostSockets = new WeakSet<FrameSocket>()
  readonly #sessions = new Map<number, ClientSession>()
  readonly #handshakes = new Map<number, Handshake>()
  #helloBytes = 0
  /**
   * The attachments that are being detached: their `detach` command is submitted but not applied yet. The map's key is
   * the command's key in the router. Each attachment to this node has at most one such command.
   */
  readonly #detaching = new Map<string, Attachment>()
  /**
   * The sessions that have no socket here, although a newly installed checkpoint lists them as attached to this node.
   * Such a session may belong to a handshake that was pending during the install. So the sessions are detached only
   * after those handshakes have ended. `upToNonce` is the highest nonce that such a handshake can have.
   */
  #unclaimed: { readonly upToNonce: number; readonly attachments: readonly Attachment[] } | undefined
  /** Set while the stopping node waits for its clients to move away. */
  #draining: { readonly untilMs: number; readonly hasPeers: boolean; readonly done: () => void } | undefined
  readonly sendBudget: SendBudget
  readonly stallWatch: StallWatch
  readonly #sharedFrames = new SharedFrames()
  readonly #heartbeats: Heartbeats<ClientSession>
  readonly #endUpkeep: () => void
  #nonces = 0
  #isFull = false
  /** Why new clients are rejected. Undefined while they are accepted. */
  #closed: { code: ErrorCode; message: string } | undefined

  constructor(options: GatewayOptions, node: GatewayNode) {
    this.#options = options
    this.#node = node
    this.sendBudget = new SendBudget(options.clock, options.config.clientBufferBytesMax)
    this.stallWatch = new StallWatch(options.clock)
    this.#listings = new Listings({ ...options, connections: () => this.connections })
    const { replica, bodies, clock, access } = options
    this.#queries = new Queries(replica, bodies, this.#listings, node, clock, access, this.sendBudget)
    const { clientHeartbeatMs } = options.config
    this.#heartbeats = new Heartbeats(options.clock, clientHeartbeatMs, this.sendBudget.writes, (session) =>
      session.keepAlive(clientHeartbeatMs),
    )
    this.#endUpkeep = every(options.clock, clientHeartbeatMs, () => this.#upkeep())
  }

  /** The number of client sockets, with or without an attached session. */
  get connections(): number {
    return this.#sockets.size
  }

  get listings(): Listings {
    return this.#listings
  }

  get reads(): Pick<Queries, 'partitions' | 'streams' | 'redis' | 'readStream'> {
    return this.#queries
  }

  get traffic(): Traffic {
    return this.#options.traffic
  }

  /** The number of attached sessions whose clients read too slowly to get more deliveries. */
  get congested(): number {
    let count = 0
    for (const session of this.#sessions.values()) if (session.isSlow) count++
    return count
  }

  /** The number of rejected logins, including those over HTTP. */
  get failedLogins(): number {
    return this.#options.access.failedLogins
  }

  get throttledSeconds(): ReadonlyMap<string, number> {
    return this.#options.access.rateQuotas.throttledSeconds
  }

  get sessions(): number {
    return this.#sessions.size
  }

  session(id: number): ClientSession | undefined {
    return this.#sessions.get(id)
  }

  allSessions(): Iterable<ClientSession> {
    return this.#sessions.values()
  }

  /** Closes a connection for an operator, unless the session has moved to another connection since `epoch`. */
  closeConnection(id: number, epoch: number): void {
    const session = this.#sessions.get(id)
    if (session?.attachment.epoch !== epoch) return
    disconnect(session, 'an operator has closed the connection')
    for (const socket of session.socket.sharedBy ?? []) socket.destroy()
  }

  /** `transport` are credentials that came with the socket, such as its certificate. They count if the hello has none. */
  adopt(socket: FrameSocket, transport: Pick<Credentials, 'identity' | 'token'> = {}): void {
    const { access, clock, config } = this.#options
    this.#sockets.add(socket)
    const tooLate = () => fault(socket, 'Timeout', 'the client did not send its hello in time')
    const cancelTimer = clock.setTimer(config.handshakeTimeoutMs, tooLate)
    socket.onClose(() => {
      cancelTimer()
      this.#sockets.delete(socket)
    })
    socket.fail = (error) => {
      const known = error instanceof MeshError
      // A client that was connected before the upgrade keeps trying, and may report nothing.
      if (known && error.code === 'UnsupportedVersion')
        config.logger.warn('refused a client of an unsupported release', { from: socket.address, why: error.message })
      fault(socket, known ? error.code : 'Protocol', known ? error.message : String(error))
    }
    socket.receive = (frame) => {
      const { credentials: sent, read } = readHello(frame)
      const credentials = (sent.token ?? sent.password) === undefined ? { ...sent, ...transport } : sent
      cancelTimer()
      socket.watch(3 * config.clientHeartbeatMs)
      socket.receive = () => {
        throw new MeshError('Protocol', 'a client may not send anything between its hello and the welcome')
      }
      const admit = (user: User) => this.#admit({ socket, user, hello: read(), bytes: frame.length })
      if (socket.accessKeyId !== undefined) return admit(access.userOfAccessKey(socket.accessKeyId))
      if (socket.verifiedUser !== undefined) return admit({ ...socket.verifiedUser, kind: 'user' })
      // Try a synchronous login first, so that clients are admitted in the order of their hellos. Only the checks of
      // passwords and identities are asynchronous.
      const user = access.authenticateSync(credentials)
      if (user !== undefined) return admit(user)
      access
        .authenticate(credentials, socket.address)
        .then((user) => socket.open && admit(user))
        .catch((error: unknown) => socket.fail(error))
    }
    // Reject the client if the gateway is closed. This must come after `socket.receive` is set above, because `fault`
    // replaces that handler. Otherwise a hello that is already in transit could open a session.
    if (this.#closed !== undefined) fault(socket, this.#closed.code, this.#closed.message)
  }

  /** Adopts the socket of a client of the service that embeds this node. */
  adoptHost(socket: FrameSocket): void {
    this.#hostSockets.add(socket)
    this.adopt(socket)
  }

  #admit(handshake: Handshake): void {
    const { socket, bytes } = handshake
    // Check again that the gateway accepts clients, since the node may have begun to drain after the socket opened.
    if (this.#closed !== undefined) return fault(socket, this.#closed.code, this.#closed.message)
    if (this.#helloBytes + bytes > HELLO_BYTES_MAX) {
      return fault(socket, 'Overloaded', 'too many clients are waiting for their sessions')
    }
    // Each handshake is an entry in the log.
    const refusal = this.#options.access.rateQuotas.admit(handshake.user, 'upkeep', 1, bytes)
    if (refusal !== undefined) return fault(socket, 'Overloaded', refusal.message)
    this.#attach(handshake)
  }

  open(): void {
    if (this.#closed?.code === 'NoQuorum') this.#tellHost(true)
    this.#closed = undefined
  }

  /** Closes the sockets of all clients, and rejects new ones until `open`. */
  shut(code: ErrorCode, message: string): void {
    this.#closed = { code, message }
    for (const socket of this.#sockets) fault(socket, code, message)
  }

  /**
   * Like `shut`, for a node without a leader. The attached clients of its host stay, since they have no other node to go
   * to, and their requests and broadcasts need no leader. The clients that serve adapters and HTTP are in this process
   * too, but must go: they would miss the revocation of their users.
   */
  shutUntilLeader(): void {
    this.#closed = { code: 'NoQuorum', message: 'this node has no leader' }
    const attached = new Set([...this.#sessions.values()].map(({ socket }) => socket))
    for (const socket of this.#sockets) {
      if (!this.#hostSockets.has(socket) || !attached.has(socket))
        fault(socket, this.#closed.code, this.#closed.message)
    }
    this.#tellHost(false)
  }

  #tellHost(hasLeader: boolean): void {
    for (const session of this.#sessions.values()) {
      if (this.#hostSockets.has(session.socket)) session.send(encodeSessionFrame(FrameKind.leader, { hasLeader }))
    }
  }

  /**
   * Notifies all clients to move to another node while their sockets still work, and rejects new clients. Resolves when
   * no session is attached here according to the log, or after `graceMs`. Call `shut` afterwards. `hasPeers` says whether
   * another node runs, to which a load balancer could send the clients.
   */
  drain(graceMs: number, hasPeers: boolean): Promise<void> {
    const { clock } = this.#options
    this.#closed = { code: 'Draining', message: 'the node is about to stop' }
    return new Promise((resolve) => {
      const cancel = clock.setTimer(graceMs, () => this.#draining?.done())
      const done = () => {
        cancel()
        this.#draining = undefined
        resolve()
      }
      this.#draining = { untilMs: clock.now() + graceMs, hasPeers, done }
      for (const session of this.#sessions.values()) session.goodbye(graceMs, hasPeers)
      this.#checkPending()
    })
  }

  /** Ends `drain` early, when the remaining clients have no node to move to. */
  endDrain(): void {
    this.#draining?.done()
  }

  /**
   * Called after `shut`. Resolves when every socket is closed. The socket of a client that does not complete the close
   * handshake is terminated after a short timeout.
   */
  async stop(): Promise<void> {
    this.#endUpkeep()
    this.stallWatch.stop()
    this.#listings.stop()
    this.#queries.partitions.stop()
    this.#queries.streams.keyCounts.stop()
    this.#queries.jobs.stop()
    await Promise.all([...this.#sockets].map((socket) => new Promise<void>((closed) => socket.onClose(closed))))
  }

  /**
   * Backpressure: while the router is full, the gateway does not read from clients. Their buffers fill, and then their
   * callers wait.
   */
  throttle(isFull: boolean): void {
    this.#isFull = isFull
    for (const { input } of this.#sessions.values()) input.setRouterFull(isFull)
  }

  perform(effect: Effect): void {
    this.#listings.wake()
    switch (effect.type) {
      case 'attachRefused':
        if (this.#isOwn(effect)) this.#refused(effect.nonce, effect.code, effect.message)
        return
      case 'staleFrame':
      case 'bootRefused':
      case 'failsOften':
      case 'keyExpired':
      case 'outageCounted':
      case 'consumerGroupChanged':
      case 'scheduleChanged':
      case 'seal':
      case 'rewrite':
      case 'backfillDue':
        return
      case 'streamChanged':
        return this.#queries.partitions.wake(effect.stream)
      case 'pipelineResult':
        return this.#queries.redis.deliver(effect.to, effect.result)
      case 'jobReported':
        return this.#queries.jobs.noteReport(effect)
      case 'resultStored':
        if (this.#options.replica.registered) this.#options.traffic.countResult(effect.omitted, effect.evicted)
        return this.#queries.jobs.wake(effect.queue, effect)
      case 'userChanged':
        // A user has changed, so the clients' logins must be checked again. Wait for the next tick, because the check
        // may disconnect the client that made the change. That client must first get its command's result, which is the
        // next effect.
        return nextTick(() => this.#checkLogins())
      case 'audited':
        if (this.#isOwn(effect.to)) this.#audit(effect)
        return
      case 'deadLettered':
        // Do not count dead letters until the entry that registers this boot has been applied. Earlier entries are a
        // replay, and the node counted their dead letters in its previous boot.
        if (this.#options.replica.registered) this.#options.traffic.countDead(effect.reason, effect.count)
        return
      case 'deadLettersDeleted':
        if (this.#options.replica.registered) this.#options.traffic.customers.deadLettersDeleted += effect.count
        return
      case 'slowConsumerEnded':
        if (this.#options.replica.registered) this.#options.traffic.customers.slowConsumersEnded++
        return
      case 'attached':
        if (this.#isOwn(effect.to)) this.#attached(effect)
        return
      case 'detached':
        if (this.#isOwn(effect.to)) this.#detached(effect)
        return
      case 'resumed':
        if (this.#isOwn(effect.to)) this.#resumed(effect)
        return
      default: {
        const session = this.#sessions.get(effect.to.session)
        if (session?.attachment.epoch !== effect.to.epoch) return
        // The outcome `Protocol` means that the state machine cannot decode a frame of this client. The frames after it
        // can never be applied, so the socket is closed.
        if (effect.type === 'outcome' && effect.outcome.code === 'Protocol') {
          fault(session.socket, 'Protocol', effect.outcome.message ?? 'the frame cannot be decoded')
        } else session.perform(effect)
      }
    }
  }

  /**
   * Called after the node has replaced its state with a checkpoint. The effects come from `Machine.resume`, and
   * describe each session that the new state has attached to this boot. Any other session is no longer attached here.
   */
  resync(effects: Iterable<Effect>): void {
    const all = [...effects]
    const epochs = new Map<number, number>()
    const unclaimed: Attachment[] = []
    for (const effect of all) {
      if (effect.type !== 'resumed') continue
      const { to } = effect
      epochs.set(to.session, to.epoch)
      if (this.#sessions.get(to.session)?.attachment.epoch !== to.epoch) unclaimed.push(to)
    }
    for (const [session, { attachment }] of this.#sessions) {
      if (epochs.get(session) !== attachment.epoch)
        this.#detached({ type: 'detached', to: attachment, reason: 'moved' })
    }
    for (const to of this.#detaching.values()) {
      if (epochs.get(to.session) !== to.epoch) this.#detached({ type: 'detached', to, reason: 'moved' })
    }
    this.#unclaimed = { upToNonce: this.#nonces, attachments: unclaimed }
    for (const effect of all) this.perform(effect)
    this.#queries.partitions.wakeAll()
    this.#checkLogins()
    this.#checkPending()
  }

  /** After a change of users, disconnects the clients whose credentials are no longer valid, and applies new quotas. */
  #checkLogins(): void {
    for (const { login, input, socket } of this.#sessions.values()) {
      login.check()
      if (socket.open) input.updateRates()
    }
  }

  #audit(effect: Extract<Effect, { type: 'audited' }>): void {
    const { to, user, action, subject, detail, code } = effect
    const session = this.#sessions.get(to.session)
    if (session !== undefined) return session.audit.applied(effect)
    logAudit(this.#options.config.logger, {
      by: userNameOf(user) || 'tokenHolder',
      from: 'a closed connection',
      action,
      subject,
      ...(detail !== undefined && { detail }),
      result: code ?? 'done',
    })
  }

  #isOwn({ node, bootId }: { readonly node: string; readonly bootId: number }): boolean {
    return node === this.#options.boot.node && bootId === this.#options.boot.bootId
  }

  #attach(handshake: Handshake): void {
    const { boot, config, replica } = this.#options
    const { name = '', session, connection, held = [] } = handshake.hello
    const nonce = ++this.#nonces
    this.#handshakes.set(nonce, handshake)
    this.#helloBytes += handshake.bytes
    handshake.socket.onClose(() => {
      // The socket has closed during the handshake, so stop resending the command that attaches its session. If the
      // command still takes effect, `#attached` finds no pending handshake, and detaches the session.
      if (this.#takeHandshake(nonce) !== undefined) replica.router.done(`nonce ${nonce}`)
      this.#checkPending()
    })
    const { sessionLeaseMs, detachGraceMs } = config
    // An adapter's session cannot reconnect, so it gets no lease and ends as soon as it is detached. With a lease, it
    // would keep its exclusive queues, and the client's next connection could not declare them again.
    const leaseMs = handshake.socket.isFinal === true ? 0 : sessionLeaseMs
    const [user, { identity }] = [principalOf(handshake.user), handshake.user]
    const of = { ...(user !== '' && { user }), ...(identity !== undefined && { trusted: true }) }
    const { protocol = Protocol.sdk } = handshake.socket
    const local = handshake.socket.isLocal === true && { isLocal: true }
    // A subject may be long, so the state keeps a digest.
    const ofIdentity = identityOf(handshake.user) !== user && {
      identity: digestToken(identityOf(handshake.user)).slice(0, 32),
    }
    const command: NodeCommand =
      session === undefined
        ? {
            type: 'openSession',
            ...boot,
            nonce,
            connection,
            leaseMs,
            detachGraceMs,
            name,
            protocol,
            ...of,
            ...local,
            ...ofIdentity,
          }
        : { type: 'attach', ...boot, nonce, session, connection, held, ...of }
    replica.router.submitCommand(`nonce ${nonce}`, encodeNodeCommand(replica.id.id, command))
  }

  #takeHandshake(nonce: number): Handshake | undefined {
    const handshake = this.#handshakes.get(nonce)
    if (handshake !== undefined) this.#helloBytes -= handshake.bytes
    this.#handshakes.delete(nonce)
    return handshake
  }

  #attached(effect: Extract<Effect, { type: 'attached' }>): void {
    const { replica, config } = this.#options
    const { machine, router } = replica
    const { session, epoch } = effect.to
    router.done(`nonce ${effect.nonce}`)
    const handshake = this.#takeHandshake(effect.nonce)
    const current = this.#sessions.get(session)
    if (current?.attachment.epoch === epoch) return
    if (handshake === undefined) return this.#detach(effect.to)
    const { socket, user } = handshake
    const ticket = this.#options.access.ticketFor(user)
    const client = this.#makeSession(effect, handshake)
    if (current !== undefined) disconnect(current, 'the session moved to another connection')
    this.#sessions.set(session, client)
    router.open(session, epoch)
    socket.receive = (frame) => client.input.receive(frame)
    socket.onClose(this.#heartbeats.add(client))
    socket.onClose(() => {
      // Do not detach a session that the state machine has already detached. A second `detach` command would produce no
      // effect, and the router would wait for that effect forever.
      if (this.#sessions.get(session) === client) this.#detach(effect.to, client.login.isRevoked, socket.wasSilent)
    })
    if (this.#isFull) client.input.setRouterFull(true)
    const { expiresInMs } = client.login
    const { rates } = client.throttle
    const cluster = clusterLabel(replica.membership?.clusterId ?? '')
    socket.send(
      encodeSessionFrame(FrameKind.welcome, {
        version: PROTOCOL_VERSION,
        node: this.#options.boot.node,
        session,
        epoch,
        lastSequence: effect.lastSequence,
        outcomes: effect.outcomes,
        consumers: effect.consumers,
        heartbeatMs: config.clientHeartbeatMs,
        ...(cluster === undefined ? {} : { cluster }),
        machineVersion: machine.version,
        clockMs: replica.wallNow(),
        ...(ticket === undefined ? {} : { ticket }),
        ...(expiresInMs === undefined ? {} : { expiresInMs }),
        ...(rates !== undefined && socket.protocol === undefined && { rates }),
      }),
    )
    // Check the login again, since the user may have been changed or deleted between the hello and the attachment.
    client.login.check()
    if (!socket.open) return
    // The session was attached by log entries that this node skipped when it installed a checkpoint. The client has not
    // received the deliveries of those entries, so send all that are unacknowledged.
    if (this.#isUnclaimed(effect.to)) for (const owed of machine.unackedEffects(session)) client.perform(owed)
    if (this.#draining !== undefined) {
      client.goodbye(Math.max(0, this.#draining.untilMs - this.#options.clock.now()), this.#draining.hasPeers)
    }
  }

  #makeSession({ to, lastSequence }: Extract<Effect, { type: 'attached' }>, handshake: Handshake): ClientSession {
    const { access, bodies, clock, config, replica, traffic } = this.#options
    const { socket, user } = handshake
    return new ClientSession(to, user, lastSequence, socket, {
      access,
      clock,
      group: replica.id.id,
      bufferBytesMax: config.clientBufferBytesMax,
      sendBudget: this.sendBudget,
      sharedFrames: this.#sharedFrames,
      heartbeat: this.#heartbeat,
      router: replica.router,
      bodies,
      bindings: replica.machine,
      lagMs: () => replica.wallNow() - replica.machine.wallMs,
      requests: this.#node.requests,
      broadcastsOf: (session) => this.#node.broadcastsOf?.(session),
      queries: this.#queries,
      traffic,
      logger: config.logger,
    })
  }

  #isUnclaimed({ session, epoch }: Attachment): boolean {
    const { attachments = [] } = this.#unclaimed ?? {}
    return attachments.some((each) => each.session === session && each.epoch === epoch)
  }

  #refused(nonce: number, code: ErrorCode, message: string): void {
    this.#options.replica.router.done(`nonce ${nonce}`)
    const handshake = this.#handshakes.get(nonce)
    if (handshake !== undefined) fault(handshake.socket, code, message)
  }

  #detach(to: Attachment, isRevoked = false, isSilent = false): void {
    const { replica } = this.#options
    const { session, epoch } = to
    if (this.#sessions.get(session)?.attachment.epoch === epoch) this.#sessions.delete(session)
    this.#detaching.set(detachKey(to), to)
    const command: NodeCommand = {
      type: 'detach',
      session,
      epoch,
      ...(isRevoked && { isRevoked }),
      ...(isSilent && { isSilent }),
    }
    replica.router.submitCommand(detachKey(to), encodeNodeCommand(replica.id.id, command))
  }

  #detached(effect: Extract<Effect, { type: 'detached' }>): void {
    const { session, epoch } = effect.to
    this.#detaching.delete(detachKey(effect.to))
    this.#options.replica.router.done(detachKey(effect.to))
    const current = this.#sessions.get(session)
    if (current === undefined || current.attachment.epoch === epoch) {
      this.#options.replica.router.close(session)
      this.#sessions.delete(session)
      if (effect.reason === 'closed') current?.socket.close(1000, 'session closed')
      else if (current !== undefined) disconnect(current, `the session was detached: ${effect.reason}`)
    }
    this.#checkPending()
  }

  #resumed({ to, lastSequence, outcomes, consumers }: Extract<Effect, { type: 'resumed' }>): void {
    const session = this.#sessions.get(to.session)
    if (session?.attachment.epoch === to.epoch) session.resumed({ lastSequence, outcomes, consumers })
  }

  /**
   * Called when a handshake or a detach has ended. An installed checkpoint may list sessions as attached to this node
   * although they have no socket here. These sessions are detached once they cannot belong to a pending handshake. Also
   * completes a graceful shutdown's drain if no client is left.
   */
  #checkPending(): void {
    const [oldestNonce = Number.POSITIVE_INFINITY] = this.#handshakes.keys()
    if (this.#unclaimed !== undefined && oldestNonce > this.#unclaimed.upToNonce) {
      const { attachments } = this.#unclaimed
      this.#unclaimed = undefined
      for (const to of attachments) if (!this.#sessions.has(to.session)) this.#detach(to)
    }
    if (this.#sessions.size + this.#handshakes.size + this.#detaching.size === 0) this.#draining?.done()
  }

  /** Sends every client a heartbeat at once, because the node is about to stall. */
  sendHeartbeats(): void {
    for (const session of this.#sessions.values()) session.heartbeat()
  }

  readonly #heartbeat = (): Uint8Array => {
    const { replica } = this.#options
    return encodeHeartbeat(replica.wallNow(), replica.machine.version)
  }

  #upkeep(): void {
    this.#sharedFrames.clear()
    if (this.#isFull) this.#breakDeadlock()
    this.#options.bodies.dropUnused()
    this.#options.access.rateQuotas.sweep()
  }

  /**
   * Resolves a backpressure deadlock. While the router is full, the gateway reads from no client. But some buffered
   * frames cannot be applied until their client acknowledges earlier errors and results, which the gateway would never
   * read. So this disconnects those clients, which reconnect and resend the frames with that acknowledgement.
   */
  #breakDeadlock(): void {
    const { router } = this.#options.replica
    for (const [id, session] of [...this.#sessions]) {
      if (!this.#isFull || !router.awaitsClient(id)) continue
      disconnect(session, 'the node has no capacity for further frames of this connection')
      router.close(id)
    }
  }
}

function detachKey({ session, epoch }: Attachment): string {
  return `detach ${session} ${epoch}`
}

function disconnect(session: ClientSession, message: string): void {
  session.flush()
  fault(session.socket, 'Connection', message)
}

export function fault(socket: FrameSocket, code: ErrorCode, message: string): void {
  socket.receive = () => {}
  socket.send(encodeSessionFrame(FrameKind.fault, { code, message }))
  socket.close(code === 'Protocol' ? 1002 : 1008, code)
}

/**
 * One connection to the sentinel port. It runs one request at a time. Its client need not log in, so its requests, its
 * subscriptions and its unread output all have small limits.
 */
import type { Socket } from 'node:net'
import { MeshError } from '../../../../wire/errors.ts'
import type { User } from '../../../auth/access.ts'
import { systemClock } from '../../../base/clock.ts'
import { type Args, word } from '../../../redis-keyspace/base/arguments.ts'
import { error } from '../../../redis-keyspace/base/errors.ts'
import { matchesGlob } from '../../../redis-keyspace/base/glob.ts'
import { Aggregate, ErrorReply, type Reply } from '../../../redis-keyspace/base/replies.ts'
import { FramedSocket } from '../../shared/framed-socket.ts'
import { ProtocolError, RequestReader } from '../codec/reader.ts'
import { ReplyWriter } from '../codec/writer.ts'
import { ConnectionLogin, HTTP_WORDS, KEEP_ALIVE_MS } from '../login.ts'
import { runCommand, type SentinelClient, type SentinelServices } from './commands.ts'

/** A provider's token of 11 KiB must fit. */
const REQUEST_BYTES_MAX = 16 * 1024
/** A subscriber that leaves more than this unread is disconnected. */
const UNSENT_BYTES_MAX = 256 * 1024

export class SentinelConnection implements SentinelClient {
  readonly services: SentinelServices
  readonly id: number
  readonly channels = new Set<string>()
  readonly patterns = new Set<string>()
  readonly writer: ReplyWriter
  name: Buffer | undefined
  readonly #socket: Socket
  readonly #frames: FramedSocket<[Args], RequestReader, ReplyWriter>
  #user: User | undefined
  #isClosing = false

  constructor(socket: Socket, services: SentinelServices, id: number) {
    this.services = services
    this.id = id
    this.writer = new ReplyWriter(services.statistics)
    this.#socket = socket
    const limits = { bytesMax: () => REQUEST_BYTES_MAX, admits: () => true, mustWait: () => false }
    this.#frames = new FramedSocket(socket, systemClock, (onFrame) => new RequestReader(limits, onFrame), this.writer, {
      sendBudget: services.host.sendBudget,
      onFrame: (args) => {
        if (HTTP_WORDS.has(word(args[0]))) throw new ProtocolError('this port speaks the protocol of Redis, not HTTP')
        if (args.length > 0) void this.#run(args)
        return true
      },
      failed: (thrown) => {
        this.#send(error(`Protocol error: ${(thrown as Error).message}`))
        this.#frames.end()
      },
      closed: () => {},
    })
    socket.setKeepAlive(true, KEEP_ALIVE_MS)
    // A client that has finished sending must still get its replies.
    socket.allowHalfOpen = true
    socket.once('end', () => this.#endIfDone())
  }

  quit(): void {
    this.#isClosing = true
  }

  /**
   * Checks the credentials as the Redis port does. The session is closed at once: it would count toward the user's quota,
   * and end without a leader, when subscribers wait for the next master.
   */
  async authenticate(user: string | undefined, password: string): Promise<void> {
    const login = new ConnectionLogin(this.services.host, this.#socket, () => this.quit())
    this.#user = await login.authenticate(user, password, 'sentinel').finally(() => void login.dispose())
  }

  /** Closes the connection if its last login has expired or was revoked. */
  checkLogin(): void {
    if (this.#user !== undefined && !this.services.host.access.isCurrent(this.#user)) this.#frames.terminate()
  }

  publish(channel: string, text: string): void {
    if (this.channels.has(channel)) this.#send(new Aggregate('push', ['message', channel, text]))
    for (const pattern of this.patterns) {
      if (matchesGlob(pattern, channel)) this.#send(new Aggregate('push', ['pmessage', pattern, channel, text]))
    }
  }

  async #run(args: Args): Promise<void> {
    this.#frames.pause('running')
    try {
      this.#send(await runCommand(this, args))
    } catch (thrown) {
      if (thrown instanceof ErrorReply) this.#send(thrown)
      else this.#fail(thrown)
    }
    if (this.#isClosing) return this.#frames.end()
    if (this.#socket.writableNeedDrain) await new Promise<void>((resolve) => this.#frames.onDrain(resolve))
    if (!this.#frames.isConnected) return
    this.#frames.resume('running')
    this.#endIfDone()
  }

  /** A MeshError means that the node is stopping. */
  #fail(thrown: unknown): void {
    if (!(thrown instanceof MeshError)) {
      this.services.host.config.logger.error('a sentinel command has failed', { error: thrown })
    }
    this.quit()
  }

  #endIfDone(): void {
    if (this.#socket.readableEnded && !this.#frames.isPaused) this.#frames.end()
  }

  #send(reply: Reply): void {
    if (this.#socket.writableLength > UNSENT_BYTES_MAX) return this.#frames.terminate()
    this.writer.write(reply)
    this.#frames.flush()
  }
}

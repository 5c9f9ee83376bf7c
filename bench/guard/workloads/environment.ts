/**
 * The in-memory environment of a workload: clock, sockets and disks, which count their use. No operation takes time,
 * but each frame arrives, and each disk write completes, in a later event-loop turn. So every run is the same.
 */
import type { Client, ClientClock, ConnectOptions } from '../../../client/index.ts'
import { connectWith } from '../../../client/index.ts'
import type { NodeCore } from '../../../node/core/core.ts'
import { InProcessSocket, inProcessSockets } from '../../../node/listeners/in-process-socket.ts'
import type { FrameSocket } from '../../../node/net/frame-socket.ts'
import type { PeerSocket } from '../../../node/peers/mesh-options.ts'
import type { File } from '../../../node/storage/files/files.ts'
import { MemoryFiles } from '../../../node/testing/memory-files.ts'
import type { TestClock } from '../../../node/testing/test-clock.ts'
import { type ByteParts, joinParts } from '../../../wire/collections/byte-parts.ts'
import type { Counts } from './workload.ts'

/** The counters of the environment. */
export class Usage {
  timers = 0
  turns = 0
  socketWrites = 0
  socketBytes = 0
  encodings = 0
  diskWrites = 0
  diskBytes = 0
  diskReads = 0
  diskBytesRead = 0
}

export function countsOf(usage: Usage, withReads: boolean): Counts {
  return {
    timers: usage.timers,
    'turns of the event loop': usage.turns,
    'socket writes': usage.socketWrites,
    'bytes to sockets': usage.socketBytes,
    'disk writes': usage.diskWrites,
    'bytes to disks': usage.diskBytes,
    ...(withReads && { 'disk reads': usage.diskReads, 'bytes from disks': usage.diskBytesRead }),
  }
}

/** The clock of a node or a client, which counts timers and turns of the event loop. */
export function countedClock(clock: TestClock, usage: Usage): ClientClock {
  return {
    now: () => clock.now(),
    wallMs: () => clock.wallMs(),
    random: () => clock.random(),
    defer(callback) {
      usage.turns++
      clock.defer(callback)
    },
    setTimer(ms, callback) {
      usage.timers++
      return clock.setTimer(ms, callback)
    },
  }
}

/** Counts the writes of this end. As in the product's sockets, the frames of one event-loop turn share a write. */
function counted<S extends { send(frame: Uint8Array): void }>(socket: S, usage: Usage): S {
  const send = socket.send.bind(socket)
  let isCorked = false
  const uncork = () => {
    isCorked = false
  }
  socket.send = (frame) => {
    usage.socketBytes += frame.length
    if (!isCorked) {
      isCorked = true
      usage.socketWrites++
      process.nextTick(uncork)
    }
    send(frame)
  }
  return socket
}

/** The two ends of a connection between nodes. */
export function peerSockets(clock: ClientClock, usage: Usage): PeerSocket[] {
  const answers: PeerSocket['answers'] = (_, done) => clock.defer(() => done(true))
  return InProcessSocket.pair(clock.defer).map((socket) => counted(Object.assign(socket, { answers }), usage))
}

export function connectTo(
  { gateway }: NodeCore,
  options: ConnectOptions,
  clock: ClientClock,
  usage: Usage,
): Promise<Client> {
  const listener = { adopt: (socket: FrameSocket) => gateway.adopt(counted(socket, usage)) }
  const open = inProcessSockets(listener, clock.defer)
  return connectWith((url, handlers) => counted(open(url, handlers), usage), options, clock)
}

/** The buffers that nodes have sent to remote clients. */
const sentBuffers = new WeakSet<Uint8Array>()

/**
 * Connects a client that both ends treat as one in another process. A frame for it counts as an encoding unless its
 * largest part was already sent to another client.
 */
export function connectRemote(
  { gateway }: NodeCore,
  options: ConnectOptions,
  clock: ClientClock,
  usage: Usage,
): Promise<Client> {
  const adopt = (socket: FrameSocket) => {
    const { send } = counted(socket, usage)
    const sendParts = (parts: ByteParts) => {
      const largest = parts.reduce((most, part) => (part.length > most.length ? part : most))
      if (!sentBuffers.has(largest)) usage.encodings++
      sentBuffers.add(largest)
      send(parts.length === 1 ? largest : joinParts(parts))
    }
    gateway.adopt(Object.assign(socket, { isLocal: false, sendParts, send: (frame: Uint8Array) => sendParts([frame]) }))
  }
  const open = inProcessSockets({ adopt }, clock.defer)
  return connectWith((url, handlers) => counted({ ...open(url, handlers), isInProcess: false }, usage), options, clock)
}

/** Files in memory. The log's contents are kept only with `keepsLog`, since no node starts again. */
export class CountingFiles extends MemoryFiles {
  readonly #clock: ClientClock
  readonly #usage: Usage
  readonly #keepsLog: boolean

  constructor(clock: ClientClock, usage: Usage, keepsLog: boolean) {
    super()
    this.#keepsLog = keepsLog
    this.#clock = clock
    this.#usage = usage
  }

  override async open(path: string, options?: { readonly create?: boolean }): Promise<File> {
    const file = await super.open(path, options)
    return path.endsWith('.wal') ? new LogFile(this.#clock, this.#usage, this.#keepsLog ? file : undefined) : file
  }
}

class LogFile implements File {
  readonly #clock: ClientClock
  readonly #usage: Usage
  readonly #contents: File | undefined

  constructor(clock: ClientClock, usage: Usage, contents: File | undefined) {
    this.#contents = contents
    this.#clock = clock
    this.#usage = usage
  }

  writeDurable(buffers: readonly Uint8Array[], position: number): Promise<void> {
    void this.#contents?.writeDurable(buffers, position)
    this.#usage.diskWrites++
    for (const { length } of buffers) this.#usage.diskBytes += length
    return new Promise((resolve) => this.#clock.defer(resolve))
  }

  read(buffer: Uint8Array, position: number): Promise<number> {
    const contents = this.#contents
    if (contents === undefined)
      throw new Error('the log was read, though no node starts again and the newest entries are in memory')
    this.#usage.diskReads++
    this.#usage.diskBytesRead += buffer.length
    return new Promise((resolve) => this.#clock.defer(() => resolve(contents.read(buffer, position))))
  }

  async size(): Promise<number> {
    return 0
  }

  async close(): Promise<void> {}
}

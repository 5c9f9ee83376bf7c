/**
 * One process of the floor for bytes. It appends each WebSocket message to its log with a CRC-32, in synced group
 * commits. The followers connect to the leader, which forwards each message to them. An acknowledgement is the number
 * of messages so far: those that a follower has synced, or, to the client, those that a majority has synced.
 */
import { type FileHandle, open } from 'node:fs/promises'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { crc32 } from 'node:zlib'
import { WebSocket, WebSocketServer } from 'ws'

export interface WsReplicaOptions {
  readonly directory: string
  /** The port of the leader. The leader itself has none. */
  readonly leader: number | undefined
}

const HOST = '127.0.0.1'
const FOLLOWER_PATH = '/follower'
/** As large as a segment of meshmq's log. */
const FILE_BYTES = 32 * 1024 * 1024
/** A record begins with the length and the CRC-32 of its message. */
const HEADER_BYTES = 8

class Log {
  /** The number of messages that are on the disk. */
  synced = 0
  readonly #directory: string
  readonly #onSynced: () => void
  #pending: Buffer[] = []
  #isWriting = false
  #file: FileHandle | undefined
  #files = 0
  #fileBytes = 0

  constructor(directory: string, onSynced: () => void) {
    this.#directory = directory
    this.#onSynced = onSynced
  }

  append(message: Buffer): void {
    const header = Buffer.allocUnsafe(HEADER_BYTES)
    header.writeUInt32LE(message.length, 0)
    header.writeUInt32LE(crc32(message), 4)
    this.#pending.push(header, message)
    if (!this.#isWriting) void this.#write()
  }

  /** Group commit: one write and one sync for all messages that arrived during the last commit. */
  async #write(): Promise<void> {
    this.#isWriting = true
    while (this.#pending.length > 0) {
      if (this.#file === undefined || this.#fileBytes >= FILE_BYTES) this.#file = await this.#nextFile()
      const batch = this.#pending
      this.#pending = []
      const bytes = batch.reduce((sum, buffer) => sum + buffer.length, 0)
      const { bytesWritten } = await this.#file.writev(batch)
      if (bytesWritten !== bytes) throw new Error(`only ${bytesWritten} of ${bytes} bytes were written`)
      await this.#file.datasync()
      this.#fileBytes += bytes
      this.synced += batch.length / 2
      this.#onSynced()
    }
    this.#isWriting = false
  }

  async #nextFile(): Promise<FileHandle> {
    await this.#file?.close()
    const file = await open(path.join(this.#directory, `${this.#files++}.log`), 'wx')
    const directory = await open(this.#directory)
    await directory.sync()
    await directory.close()
    this.#fileBytes = 0
    return file
  }
}

function lead(directory: string): Log {
  /** The number of messages that each follower has synced. */
  const followers = new Map<WebSocket, number>()
  let client: WebSocket | undefined
  let confirmed = 0
  const confirm = () => {
    const byMajority = [log.synced, ...followers.values()].sort((a, b) => b - a)[1]!
    if (byMajority > confirmed) client!.send(String(byMajority))
    confirmed = byMajority
  }
  const log = new Log(directory, confirm)
  const server = new WebSocketServer({ host: HOST, port: 0 })
  server.once('listening', () => process.send!((server.address() as AddressInfo).port))
  server.on('connection', (socket, { url }) => {
    if (url === FOLLOWER_PATH) {
      followers.set(socket, 0)
      socket.on('message', (count) => {
        followers.set(socket, Number(count))
        confirm()
      })
      return
    }
    // There is one client at a time. It counts on from this number.
    client = socket
    socket.send(String(confirmed))
    socket.on('message', (message: Buffer) => {
      for (const follower of followers.keys()) follower.send(message)
      log.append(message)
    })
  })
  return log
}

function follow(directory: string, port: number): Log {
  const socket = new WebSocket(`ws://${HOST}:${port}${FOLLOWER_PATH}`)
  const log: Log = new Log(directory, () => socket.send(String(log.synced)))
  socket.once('open', () => process.send!(port)).on('message', (message: Buffer) => log.append(message))
  socket.on('error', () => process.exit(1))
  return log
}

const { directory, leader } = JSON.parse(process.argv[2]!) as WsReplicaOptions
const log = leader === undefined ? lead(directory) : follow(directory, leader)
// Over the IPC channel, the process first sends the leader's port, and then answers how many messages it has synced.
process.on('message', () => process.send!(log.synced))
process.once('disconnect', () => process.exit())

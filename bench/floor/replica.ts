/**
 * One process of the floor. A follower writes each message, and then answers with one byte. The leader also sends each
 * message to its followers, and answers when a majority has written the message. All messages have the same size, so
 * the process only counts bytes.
 */
import { constants, openSync, write, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { alignToSector } from '../../node/storage/log/segment.ts'

export interface ReplicaOptions {
  /** Undefined: nothing is written. */
  readonly file: string | undefined
  readonly size: number
  /** The ports of the followers. A follower has none. */
  readonly followers: readonly number[]
}

const HOST = '127.0.0.1'
/** The file is as large as a segment of the log. At its end, the writes start again from its beginning. */
const FILE_BYTES = 32 * 1024 * 1024

const { file, size, followers } = JSON.parse(process.argv[2]!) as ReplicaOptions
const block = Buffer.alloc(alignToSector(size), 1)
const descriptor = file === undefined ? undefined : openZeroed(file)
/** The number of messages that each process has written. Index 0 stands for this process. */
const written = [0, ...followers.map(() => 0)]
let receivedBytes = 0
let answered = 0
let isWriting = false
let sender: Socket | undefined

/** O_DSYNC on a preallocated file gives the fastest synced write (ADR 1). */
function openZeroed(path: string): number {
  writeFileSync(path, Buffer.alloc(FILE_BYTES), { flush: true })
  return openSync(path, constants.O_RDWR | constants.O_DSYNC)
}

/**
 * Group commit: writes one block for all messages that arrived during the last write. A lagging process writes less.
 */
function writeNext(): void {
  const received = Math.floor(receivedBytes / size)
  if (isWriting || received === written[0]) return
  if (descriptor === undefined) {
    count(0, received)
    return
  }
  isWriting = true
  const slot = written[0]! % Math.floor(FILE_BYTES / block.length)
  write(descriptor, block, 0, block.length, slot * block.length, (error) => {
    if (error) throw error
    isWriting = false
    count(0, received)
    writeNext()
  })
}

function count(replica: number, messages: number): void {
  written[replica] = messages
  const byMajority = written.toSorted((a, b) => b - a)[written.length >> 1]!
  if (byMajority > answered) sender!.write('k'.repeat(byMajority - answered))
  answered = byMajority
}

const links = followers.map((port, i) =>
  connect({ port, host: HOST, noDelay: true })
    .on('data', (answers) => count(i + 1, written[i + 1]! + answers.length))
    .on('error', () => process.exit()),
)
const server = createServer({ noDelay: true }, (socket) => {
  sender = socket.on('error', () => process.exit())
  socket.on('data', (bytes) => {
    for (const link of links) link.write(bytes)
    receivedBytes += bytes.length
    writeNext()
  })
})
server.listen(0, HOST, () => process.send!((server.address() as AddressInfo).port))
process.once('disconnect', () => process.exit())

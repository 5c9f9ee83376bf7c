/**
 * One process of the floor. It writes each message that arrives, and passes it on to its followers. It answers with one
 * byte when it has written the message, or as a leader when a majority has. All messages have the same size, so the
 * process only counts bytes.
 */
import { constants, openSync, write, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

export interface ReplicaOptions {
  /** Undefined: nothing is written. */
  readonly file: string | undefined
  readonly size: number
  /** The ports of the followers. A follower has none. */
  readonly followers: readonly number[]
}

const HOST = '127.0.0.1'
const SECTOR_BYTES = 512
/** As large as a segment of the log. The writes go round in the file. */
const FILE_BYTES = 32 * 1024 * 1024

const { file, size, followers } = JSON.parse(process.argv[2]!) as ReplicaOptions
const block = Buffer.alloc(Math.ceil(size / SECTOR_BYTES) * SECTOR_BYTES, 1)
const descriptor = file === undefined ? undefined : openZeroed(file)
/** The number of messages that each process has written. The first is this one. */
const written = [0, ...followers.map(() => 0)]
let receivedBytes = 0
let answered = 0
let isWriting = false
let sender: Socket | undefined

/** The fastest way to a synced write (ADR 1). */
function openZeroed(path: string): number {
  writeFileSync(path, Buffer.alloc(FILE_BYTES), { flush: true })
  return openSync(path, constants.O_RDWR | constants.O_DSYNC)
}

/** Messages that came during a write share the next one. A process that lags behind writes fewer bytes in this way. */
function writeNext(): void {
  const received = Math.floor(receivedBytes / size)
  if (isWriting || received === written[0]) return
  if (descriptor === undefined) {
    count(0, received)
    return
  }
  isWriting = true
  const place = written[0]! % Math.floor(FILE_BYTES / block.length)
  write(descriptor, block, 0, block.length, place * block.length, (error) => {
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

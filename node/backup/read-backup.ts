/** Reads a backup from a stream of bytes, record by record, and checks each of them. */
import {
  BACKUP_FORMAT,
  type BackupRecord,
  HEAD_BYTES,
  isIntact,
  RECORD_HEAD_BYTES,
  RecordType,
  readHead,
} from './format.ts'

/** The maximum length of a record's body, bytes. No node writes a longer one. */
const BODY_BYTES_MAX = 2 ** 30

/** The file is not a complete, intact backup. Nothing of it was restored. */
export class BackupFileError extends Error {
  override readonly name = 'BackupFileError'
  readonly code: 'DamagedBackup' | 'UnknownFormat'

  constructor(file: string, what: string, code: BackupFileError['code'] = 'DamagedBackup') {
    super(`${file}: ${what}`)
    this.code = code
  }
}

export interface BackupStream {
  readonly name: string
  /** The bytes of the backup, in buffers of any size. The producer must not reuse a buffer after it has yielded it. */
  readonly parts: AsyncIterable<Uint8Array>
}

/** A record whose checksum was verified. The checksums of all records together identify the file's contents. */
export type CheckedRecord = BackupRecord & { readonly body: Buffer; readonly checksum: Buffer }

/**
 * Yields the records of a backup after verifying their checksums. Throws BackupFileError if the backup is damaged,
 * truncated or of an unknown format, and passes on errors of the input stream.
 */
export async function* readBackup({ name, parts }: BackupStream): AsyncGenerator<CheckedRecord> {
  const bytes = new ByteReader(parts)
  try {
    const format = readHead(await bytes.take(HEAD_BYTES))
    if (format === undefined) throw new BackupFileError(name, 'this is not a meshmq backup')
    if (format < 1 || format > BACKUP_FORMAT) {
      const what = `the backup has format ${format}, and this program knows formats up to ${BACKUP_FORMAT}: install the release that made it`
      throw new BackupFileError(name, what, 'UnknownFormat')
    }
    for (let number = 0; ; number++) {
      const start = bytes.position
      const head = await bytes.take(RECORD_HEAD_BYTES)
      if (head.length < RECORD_HEAD_BYTES) {
        throw new BackupFileError(name, `the file is truncated: it ends at byte ${bytes.position}`)
      }
      const length = head.readUInt32LE(4)
      const body = length > BODY_BYTES_MAX ? undefined : await bytes.take(length)
      if (body?.length !== length || !isIntact(number, head, body)) {
        const what = body !== undefined && body.length < length ? 'truncated or damaged' : 'damaged'
        throw new BackupFileError(name, `the file is ${what}: record ${number}, at byte ${start}, is invalid`)
      }
      const type = head.readUInt32LE(8) as RecordType
      if (type === RecordType.end) break
      yield { type, body, checksum: head.subarray(0, 4) }
    }
    const end = bytes.position
    if ((await bytes.take(1)).length > 0) {
      throw new BackupFileError(name, `the file is damaged: the backup ends at byte ${end}, and more bytes follow`)
    }
  } finally {
    await bytes.close()
  }
}

class ByteReader {
  position = 0
  readonly #parts: AsyncIterator<Uint8Array>
  #ahead: Buffer = Buffer.alloc(0)

  constructor(parts: AsyncIterable<Uint8Array>) {
    this.#parts = parts[Symbol.asyncIterator]()
  }

  /** Reads the next `length` bytes. Returns fewer only at the end of the stream. */
  async take(length: number): Promise<Buffer> {
    if (this.#ahead.length < length) {
      const gathered: Uint8Array[] = [this.#ahead]
      for (let size = this.#ahead.length; size < length;) {
        const next = await this.#parts.next()
        if (next.done) break
        gathered.push(next.value)
        size += next.value.length
      }
      this.#ahead = Buffer.concat(gathered)
    }
    const taken = this.#ahead.subarray(0, length)
    this.#ahead = this.#ahead.subarray(taken.length)
    this.position += taken.length
    return taken
  }

  async close(): Promise<void> {
    await this.#parts.return?.()
  }
}

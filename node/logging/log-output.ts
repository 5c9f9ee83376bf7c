/**
 * Writes the log lines of the process, synchronously where possible. A node never blocks on its log output. While the
 * reader of a pipe or terminal does not read, up to 1 MiB of lines are buffered, and later lines are dropped. If the
 * volume is full, or the reader or terminal is gone, lines are dropped at once.
 *
 * Dropped lines are counted, and the count is logged when the output accepts lines again. standard-logger.ts formats
 * the lines.
 */

import { constants, fstatSync, openSync, writeSync } from 'node:fs'
import { counted } from '../../wire/counted.ts'

/** The most bytes of log lines that are buffered while the reader of the output does not read. */
const BUFFER_BYTES_MAX = 1024 * 1024
/**
 * The delays before writing log lines is retried. The first applies if the output's reader is not reading, and the
 * second after a write error.
 */
const READER_RETRY_MS = 100
const FAILURE_RETRY_MS = 1_000
/** How long the exiting process waits for its buffered log lines to be written, in milliseconds. */
const EXIT_MS = 1_000

/** Returns the log line that says how many lines were dropped and why, in the format of the log (text or JSON). */
export type DescribeLoss = (lines: number, why: string) => string

export interface LogOutputOptions {
  /**
   * Writes as much as it can without blocking, and returns the number of bytes. Throws the error of the operating
   * system.
   */
  readonly write: (bytes: Uint8Array) => number
  /** Calls back later, and does not keep the process alive for that. */
  readonly later: (ms: number, callback: () => void) => void
  /** Called with the error when lines start being dropped. Not called again until a write has succeeded. */
  readonly onFailure?: (why: string) => void
}

interface BufferedLines {
  bytes: Uint8Array
  /**
   * How many log lines count as lost if these bytes are dropped. It is 1 for an ordinary line, and N for a notice that
   * N earlier lines were lost.
   */
  readonly lines: number
}

export class LogOutput {
  readonly #options: LogOutputOptions
  #buffered: BufferedLines[] = []
  #bufferedBytes = 0
  #lost = 0
  #why = ''
  /** True if the last write ended in the middle of a line, so a notice of lost lines must begin with a line feed. */
  #isTorn = false
  #isFailing = false
  #isRetrying = false
  #describeLoss: DescribeLoss = (lines, why) => `${counted(lines, 'log line was', 'log lines were')} lost: ${why}\n`

  constructor(options: LogOutputOptions) {
    this.#options = options
  }

  /**
   * Writes a line without blocking. `line` must end with a line feed. If this line or a later line cannot be written,
   * `describeLoss` builds the log line that reports the loss.
   */
  write(line: string, describeLoss: DescribeLoss): void {
    this.#describeLoss = describeLoss
    // If lines were dropped, try the output again, since it may have recovered.
    if (this.#lost > 0) this.flush()
    const bytes = Buffer.from(line)
    if (this.#lost > 0) this.#lost += 1
    else if (this.#bufferedBytes > 0 && this.#bufferedBytes + bytes.length > BUFFER_BYTES_MAX)
      this.#lose(1, 'the reader was blocked')
    else {
      this.#buffer({ bytes, lines: 1 })
      this.flush()
    }
  }

  /** Writes as many buffered lines as the output accepts. Returns whether the buffer is empty. */
  flush(): boolean {
    try {
      while (this.#writeNext()) {}
      this.#isFailing = false
      return true
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code ?? String(error)
      if (code !== 'EAGAIN') this.#dropAll(code)
      this.#retryAfter(code === 'EAGAIN' ? READER_RETRY_MS : FAILURE_RETRY_MS)
      return false
    }
  }

  /** Writes the next buffered log line, or else the notice of lost lines. Returns false if there is neither. */
  #writeNext(): boolean {
    if (this.#buffered.length === 0) {
      if (this.#lost === 0) return false
      const text = this.#describeLoss(this.#lost, this.#why)
      this.#buffer({ bytes: Buffer.from(this.#isTorn ? `\n${text}` : text), lines: this.#lost })
      this.#lost = 0
    }
    const next = this.#buffered[0]!
    const written = this.#options.write(next.bytes)
    this.#bufferedBytes -= written
    this.#isTorn = written < next.bytes.length
    if (this.#isTorn) next.bytes = next.bytes.subarray(written)
    else this.#buffered.shift()
    return true
  }

  #buffer(buffered: BufferedLines): void {
    this.#buffered.push(buffered)
    this.#bufferedBytes += buffered.bytes.length
  }

  #dropAll(code: string): void {
    const lines = this.#buffered.reduce((sum, buffered) => sum + buffered.lines, 0)
    this.#buffered = []
    this.#bufferedBytes = 0
    this.#lose(lines, code)
    if (!this.#isFailing) this.#options.onFailure?.(code)
    this.#isFailing = true
  }

  #lose(lines: number, why: string): void {
    this.#lost += lines
    this.#why = why
  }

  #retryAfter(ms: number): void {
    if (this.#isRetrying) return
    this.#isRetrying = true
    this.#options.later(ms, () => {
      this.#isRetrying = false
      this.flush()
    })
  }
}

let shared: LogOutput | undefined

/** Returns the log writer for standard output. All nodes of the process share it, so that their lines do not mix. */
export function standardOutput(): LogOutput {
  shared ??= openOutput(1, (why) => {
    const text = `meshmq: cannot write log lines to standard output (${why}): dropping them\n`
    openOutput(2).write(text, () => '')
  })
  return shared
}

function openOutput(descriptor: 1 | 2, onFailure?: (why: string) => void): LogOutput {
  const own = nonBlocking(descriptor)
  const output = new LogOutput({
    write: (bytes) => writeSync(own, bytes),
    later: (ms, callback) => void setTimeout(callback, ms).unref(),
    ...(onFailure && { onFailure }),
  })
  process.once('exit', () => writeLast(output))
  return output
}

/** At exit, blocks for up to `EXIT_MS` until the buffered log lines are written, since they explain the exit. */
function writeLast(output: LogOutput): void {
  const pause = new Int32Array(new SharedArrayBuffer(4))
  for (const end = performance.now() + EXIT_MS; !output.flush() && performance.now() < end;) {
    Atomics.wait(pause, 0, 0, 10)
  }
}

/**
 * Returns a file descriptor for writing to the output without blocking. A pipe or terminal is opened a second time,
 * because other processes, such as the shell, share the original descriptor and expect it to block. A socket or another
 * user's pipe cannot be reopened. For these, Node makes standard output and standard error non-blocking once their
 * streams are used. A regular file never waits for a reader.
 */
function nonBlocking(descriptor: 1 | 2): number {
  try {
    if (fstatSync(descriptor).isFile()) return descriptor
    return openSync(
      `/proc/self/fd/${descriptor}`,
      constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY | constants.O_APPEND,
    )
  } catch {
    const stream = descriptor === 1 ? process.stdout : process.stderr
    stream.on('error', () => {})
    return descriptor
  }
}

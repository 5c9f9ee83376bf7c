/**
 * The history on disk, one line of JSON per event. Each event is written when it happens, so that the file survives the
 * death of the runner. The kernel gets each line at once. No sync is needed, since only the runner may die here, not
 * the machine.
 */
import { createWriteStream, type WriteStream } from 'node:fs'
import { finished } from 'node:stream/promises'
import type { Event } from '../history.ts'

export class HistoryFile {
  readonly #stream: WriteStream
  readonly #finished: Promise<void>

  /** Creates the history file, and overwrites an existing one. */
  constructor(file: string) {
    this.#stream = createWriteStream(file)
    this.#finished = finished(this.#stream)
    // Avoid an unhandled rejection, which would end the process. `end` reports the error later.
    this.#finished.catch(() => {})
  }

  add(event: Event): void {
    this.#stream.write(`${JSON.stringify(event)}\n`)
  }

  /** Resolves when everything is written. Rejects with the first error of the file system. */
  end(): Promise<void> {
    this.#stream.end()
    return this.#finished
  }
}

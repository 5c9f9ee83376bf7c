/** Collects the output of a user's command: all of it in a file, and its first and last lines for the report. */
import { appendFileSync } from 'node:fs'
import type { Readable } from 'node:stream'
import { stripVTControlCharacters } from 'node:util'
import type { OutputLine } from '../run/result.ts'

const FIRST_LINES = 200
const LAST_LINES = 800
/** The report cuts longer lines. */
const SHOWN_CHARS_MAX = 500
/** Output without a line feed counts as a line when it is this long. */
const LINE_CHARS_MAX = 65_536
/** The file's limit, so that a command cannot fill the nodes' disk. */
const FILE_BYTES_MAX = 256 * 1024 * 1024
/** Characters that could move a terminal's cursor, or reverse the text around them. */
const CONTROL = /(?!\t)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu

export class Output {
  readonly #file: string
  readonly #now: () => number
  readonly #first: OutputLine[] = []
  #last: OutputLine[] = []
  #count = 0
  #fileBytes = 0

  /** `now` returns the nanoseconds since the run began. */
  constructor(file: string, now: () => number) {
    this.#file = file
    this.#now = now
  }

  /** The first and the last lines, as plain text. A note takes the place of those between. */
  get lines(): OutputLine[] {
    const omitted = this.#count - this.#first.length - this.#last.length
    const gap = omitted > 0 ? [{ time: this.#last[0]!.time, text: `${omitted} lines are left out`, isNote: true }] : []
    return [...this.#first, ...gap, ...this.#last].map((line) => ({
      ...line,
      text: stripVTControlCharacters(line.text).replace(CONTROL, '\ufffd'),
    }))
  }

  read(stream: Readable): void {
    let rest = ''
    stream.setEncoding('utf8')
    stream.on('data', (text: string) => {
      const lines = (rest + text).split(/\r?\n/)
      rest = lines.at(-1)!.length < LINE_CHARS_MAX ? lines.pop()! : ''
      this.#add(lines, false)
    })
    stream.once('close', () => this.#add(rest === '' ? [] : [rest], false))
  }

  /** Adds a line of the runner, such as `killed by a fault`. */
  note(text: string): void {
    this.#add([text], true)
  }

  #add(texts: readonly string[], isNote: boolean): void {
    if (texts.length === 0) return
    const time = this.#now()
    const lineOf = (text: string) => ({
      time,
      text: text.length > SHOWN_CHARS_MAX ? `${text.slice(0, SHOWN_CHARS_MAX)} …` : text,
      isNote,
    })
    const room = FIRST_LINES - this.#first.length
    this.#count += texts.length
    this.#first.push(...texts.slice(0, room).map(lineOf))
    this.#last = [...this.#last, ...texts.slice(room).slice(-LAST_LINES).map(lineOf)].slice(-LAST_LINES)
    if (this.#fileBytes >= FILE_BYTES_MAX) return
    const prefix = `${isNote ? '--- ' : ''}${new Date().toISOString()} `
    const text = `${prefix}${texts.join(`\n${prefix}`)}\n`
    this.#fileBytes += Buffer.byteLength(text)
    appendFileSync(this.#file, this.#fileBytes < FILE_BYTES_MAX ? text : `${text}--- further output is left out\n`)
  }
}

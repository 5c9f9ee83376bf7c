/**
 * Messages as `meshmq sub`, `meshmq queue receive` and `meshmq stream read` print them:
 *
 *     by default      topic and body on a line; on a terminal the id and the headers follow
 *     --json          one JSON object a line
 *     --raw           the body alone, byte by byte
 */
import { isUtf8 } from 'node:buffer'
import { type Command, Option } from 'commander'
import type { Message, StoredMessage, StreamMessage } from '../../../client/index.ts'
import { type Task, type TaskMessage, taskOf, taskText } from '../../../wire/frameworks/task.ts'
import { headersOf, keyText } from '../../../wire/message/record-fields.ts'
import { mayLoseDigits, parseKeepingDigits } from '../../../wire/values/json-digits.ts'
import { isJson } from './body.ts'
import { formatBody, printBytes, printJson, printLine } from './output.ts'
import { escapeControls } from './terminal-text.ts'

export interface PrintOptions {
  readonly json?: boolean
  readonly raw?: boolean
}

/** A caller passes `task` if it has looked it up. By default, the task is read from the message. */
export type PrintMessage = (message: Printable, task?: Task) => Promise<void>

type Printable = StoredMessage & Pick<Message, 'partition' | 'offset'>

const JSON_FIELDS =
  'id, topic, attempt, timestamp, headers, priority, body, and key, contentType, scheduledFor, partition, offset, kafka, deadLetters and task if there are any'

export function addPrintOptions(command: Command, jsonFields = JSON_FIELDS): Command {
  return command
    .option('--json', `one JSON object a line: ${jsonFields}`)
    .addOption(new Option('--raw', 'the body alone, as it was published, without a line feed').conflicts('json'))
}

export const aboutPrinting = `
Each message is a line with its topic and its body. On a terminal its id and headers follow,
and the body shows its type:
  orders.created hello                text
  orders.created {"id":1}             a JSON value, such as an object
  orders.created "{\\"id\\":1}"         text that reads like JSON, or has control characters
  orders.created <4 bytes> Y2Fm6Q==   bytes, in base64
In a pipe text is printed as it is, and any other value as JSON. There, and with --json,
bytes are {"type":"Buffer","data":[99,97,…]}; --raw writes the bytes.`

export function printerOf({ json, raw }: PrintOptions): PrintMessage {
  if (json) return printAsJson
  return raw ? printRaw : printAsText
}

function printAsText(message: Printable, task?: Task): Promise<void> {
  const { id, dedupId, correlationId, attempt, partition, offset } = message
  const { key, headers } = keyAndHeadersOf(message)
  const details = describeDetails(headers, {
    id,
    key,
    dedupId,
    correlationId,
    attempt: attempt > 1 ? attempt : undefined,
    partition,
    offset,
  })
  return printLine(`${message.topic} ${describeBody(bodyOf(message))}${taskLine(message, task)}${details}`)
}

/** Prints a message of a stream. In text output the line begins with `partition:offset`. */
export function printStreamMessage(message: StreamMessage, { json, raw }: PrintOptions): Promise<void> {
  if (raw) return printRaw(message)
  const { partition, offset, id, topic, timestamp, headers, contentType, correlationId, key } = message
  const body = bodyOf(message)
  if (json) {
    const { position, deadLetters, kafka } = message
    return printJson({
      partition,
      offset,
      position,
      id,
      topic,
      timestamp,
      headers,
      contentType,
      correlationId,
      key,
      body,
      deadLetters,
      kafka,
      task: taskOf(message),
      ...(message.deleted && { deleted: true }),
    })
  }
  if (message.deleted) return printLine(`${partition}:${offset} (the key ${key} is deleted)`)
  const shown = keyAndHeadersOf(message)
  const details = describeDetails(shown.headers, { id, key: shown.key, correlationId })
  const text = message.kafka?.isTombstone ? '(tombstone)' : (textIn(body) ?? describeBody(body))
  return printLine(`${partition}:${offset} ${topic} ${text}${taskLine(message)}${details}`)
}

/** Like the other details, the task is shown only on a terminal, so that a pipe keeps one line for each message. */
function taskLine(message: TaskMessage, known?: Task): string {
  const task = process.stdout.isTTY && (known ?? taskOf(message))
  return task ? `\n  task ${escapeControls(taskText(task))}` : ''
}

/** Most Kafka producers write text without a content type, so their bodies arrive as bytes. */
function textIn(body: unknown): string | undefined {
  if (!(body instanceof Uint8Array) || body.length === 0 || !isUtf8(body)) return undefined
  const text = Buffer.from(body).toString()
  if (/(?![\t\n\r])\p{Cc}/u.test(text)) return undefined
  return /[\n\r]/.test(text) ? JSON.stringify(text) : escapeControls(text)
}

/** Those of a Kafka record are shown as its producer has sent them. */
export function keyAndHeadersOf(message: Pick<StoredMessage, 'key' | 'headers' | 'kafka'>) {
  const textOf = (value: unknown) =>
    message.kafka && value instanceof Uint8Array ? (textIn(value) ?? describeBody(value, true)) : formatBody(value)
  const headers = headersOf(message).map(([name, value]) => [name, textOf(value)] as const)
  return { key: keyText(message, textOf), headers }
}

/** Formats the indented lines that a terminal shows below a message's body. */
export function describeDetails(
  headers: readonly (readonly [string, unknown])[],
  fields: Readonly<Record<string, string | number | undefined>> = {},
): string {
  if (!process.stdout.isTTY) return ''
  const defined = Object.entries(fields).flatMap(([name, value]) => (value === undefined ? [] : `${name} ${value}`))
  const lines = headers.map(([name, value]) => `${name}: ${formatBody(value)}`)
  if (defined.length > 0) lines.unshift(defined.join(', '))
  return lines.map((line) => `\n  ${escapeControls(line)}`).join('')
}

function printAsJson(message: Printable, task?: Task): Promise<void> {
  return printJson(messageAsJson(message, task))
}

export function messageAsJson(message: Printable, task = taskOf(message)): object {
  const { id, topic, attempt, timestamp, headers, contentType, correlationId, key, priority } = message
  const body = bodyOf(message)
  const deadLetters = message.deadLetters.length > 0 && { deadLetters: message.deadLetters }
  const fields = { id, topic, attempt, timestamp, headers, contentType, correlationId, key, priority, body }
  const { dedupId, scheduledFor, partition, offset, kafka } = message
  return { ...fields, ...deadLetters, dedupId, scheduledFor, partition, offset, kafka, task }
}

export function printRaw(message: Pick<StoredMessage, 'body' | 'contentType' | 'raw'>): Promise<void> {
  if (message.contentType !== undefined) return printBytes(message.raw)
  const body = bodyOf(message)
  return printBytes(body instanceof Uint8Array ? body : formatBody(body))
}

/**
 * Returns the body for printing, with all digits of its numbers. If it cannot be decoded (bad JSON), returns its raw
 * bytes, so that operators can inspect the message.
 */
export function bodyOf(message: Pick<StoredMessage, 'body' | 'contentType' | 'raw'>): unknown {
  try {
    const { body, contentType = '', raw } = message
    const isJsonType = /^application\/[^;]*json/i.test(contentType) && !(body instanceof Uint8Array)
    const json = isJsonType ? new TextDecoder().decode(raw) : ''
    // A body that is only a number becomes a marked string. Boxing makes it print as JSON.
    return typeof body !== 'string' && mayLoseDigits(json) ? Object(parseKeepingDigits(json)) : body
  } catch {
    return message.raw
  }
}

/**
 * Formats a body. On a terminal the format shows the type of the value. In a pipe the format is stable for scripts: a
 * string as it is, and everything else as JSON.
 */
export function describeBody(body: unknown, isTerminal = process.stdout.isTTY === true): string {
  if (!isTerminal) return formatBody(body)
  if (typeof body === 'string') return isJson(body) || escapeControls(body) !== body ? JSON.stringify(body) : body
  if (!(body instanceof Uint8Array)) return formatBody(body)
  return `<${body.length} ${body.length === 1 ? 'byte' : 'bytes'}> ${Buffer.from(body).toString('base64')}`
}

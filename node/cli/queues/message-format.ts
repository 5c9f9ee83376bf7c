/** Formats messages with their state in a queue, and their errors, for `meshmq message` and `meshmq dlq show`. */

import type { DeadLetter, LastError, ListedMessage, MessageState } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { type Task, taskText } from '../../../wire/frameworks/task.ts'
import { bodyOf, describeBody, keyAndHeadersOf, messageAsJson } from '../io/print-message.ts'
import { type Rows, tableLines } from '../io/table.ts'
import { escapeControls, oneLine } from '../io/terminal-text.ts'

/** The most terminal columns that a message body or an error takes in the table of `meshmq message ls`. */
const PREVIEW_WIDTH = 60

const timeHeaders = { ready: 'PUBLISHED', delayed: 'DUE', 'in-flight': 'SINCE', blocked: 'PUBLISHED' } as const

/** Formats one page of `meshmq message ls` as a table. Each message is one line, also in a pipe. */
export async function listedTable(
  state: MessageState,
  messages: readonly ListedMessage[],
  tasks: readonly (Task | undefined)[],
): Promise<{ headers: string[]; rows: Rows }> {
  const { shorten } = await import('../io/text-width.ts')
  const preview = (text: string): string => shorten(escapeControls(endsOf(text)), PREVIEW_WIDTH)
  const isInFlight = state === 'in-flight'
  const rows = messages.map((message, i) => {
    const { id, dueAt, since, timestamp, attempt, client } = message
    const about = isInFlight ? client || '(no name)' : headline(errorOf(message)) || '-'
    const time = (dueAt ?? since ?? timestamp).toISOString()
    const task = tasks[i]
    return [id, time, attempt, preview(about), preview(task ? taskText(task) : describeBody(bodyOf(message)))]
  })
  return { headers: ['ID', timeHeaders[state], 'ATTEMPT', isInFlight ? 'CLIENT' : 'ERROR', 'BODY'], rows }
}

export function listedAsJson(message: ListedMessage, task: Task | undefined): object {
  const { state, isDeadLetter, failures, lastError, dueAt, since, until, client, node } = message
  const fields = { state, isDeadLetter, failures, lastError, dueAt, since, until, client, node }
  return { ...messageAsJson(message, task), ...fields, ...dedupFieldsOf(message) }
}

function dedupFieldsOf({ dedupId, holdsDedupId, processingList }: ListedMessage): object {
  return dedupId === undefined ? {} : { dedupId, holdsDedupId, processingList }
}

export function describeListed(message: ListedMessage, task: Task | undefined): string {
  const { id, state, topic, timestamp, dueAt, since, until, client, node, attempt, failures, lastError } = message
  const { priority, correlationId, contentType, scheduledFor, deadLetters, kafka } = message
  const { key, headers } = keyAndHeadersOf(message)
  const fields = Object.entries({
    ...{
      state,
      topic,
      published: timestamp,
      kafkaTimestamp: kafka?.timestamp,
      scheduledFor,
      dueAt,
      since,
      until,
      client,
      node,
    },
    ...{ attempt, failures, key, ...dedupFieldsOf(message), priority, correlationId, contentType },
  })
  const rows = [
    ...fields.flatMap(([name, value]) => {
      return value === undefined ? [] : [[name, value instanceof Date ? value.toISOString() : String(value)]]
    }),
    ...headers.map(([name, value]) => ['header', `${name}: ${value}`]),
    ...(task === undefined ? [] : [['task', escapeControls(taskText(task))]]),
    ['body', describeBody(bodyOf(message))],
  ]
  const lines = tableLines(['MESSAGE', id], rows)
  if (lastError !== undefined) lines.push('', `last error: ${headline(lastError)}`, ...stackLines(lastError))
  for (const record of deadLetters) lines.push('', describeDeadLetter(record), ...stackLines(errorIn(record)))
  return lines.join('\n')
}

export function describeDeadLetter(record: DeadLetter, withName = true): string {
  const { queue, reason, attempts, timestamp } = record
  const times = attempts === 1 ? 'once' : counted(attempts, 'time')
  const error = errorIn(record)
  const why = error === undefined ? '' : `: ${headline(withName ? error : { message: error.message })}`
  return `${timestamp.toISOString()} ${reason} in '${queue}', delivered ${times}${why}`
}

export function errorIn({ error, errorName, errorStack }: DeadLetter): LastError | undefined {
  if (error === undefined) return undefined
  return { message: error, ...(errorName && { name: errorName }), ...(errorStack && { stack: errorStack }) }
}

/** Returns the error's stack trace as indented lines, without a first line that only repeats the error message. */
export function stackLines(error: LastError | undefined): string[] {
  const lines = error?.stack?.split('\n') ?? []
  return lines.slice(lines[0] === headline(error) ? 1 : 0).map((line) => `    ${line.trim()}`)
}

function errorOf({ lastError, isDeadLetter, deadLetters: [record] }: ListedMessage): LastError | undefined {
  if (lastError !== undefined || !isDeadLetter || record === undefined) return lastError
  return errorIn(record) ?? { message: record.reason }
}

function headline(error: LastError | undefined): string {
  if (error === undefined) return ''
  return `${error.name === undefined ? '' : `${error.name}: `}${oneLine(error.message)}`
}

/** A preview shows only the two ends of a long text, so the middle need not be escaped and measured. */
function endsOf(text: string): string {
  return text.length > 4 * PREVIEW_WIDTH ? text.slice(0, 2 * PREVIEW_WIDTH) + text.slice(-2 * PREVIEW_WIDTH) : text
}

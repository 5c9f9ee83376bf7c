/**
 * Finds the name and the arguments of a task in a message of Celery, Sidekiq, RQ or Laravel. This folder has all that
 * the dashboard, the CLI and the metrics know of job frameworks. It only reads, and the state machine never uses it, so
 * a wrong guess harms only a page. Nothing is unpickled or instantiated.
 */
import { parseKeepingDigits, restoreDigits } from '../values/json-digits.ts'
import { truncate } from '../values/truncate.ts'
import { phpPropertiesText } from './php.ts'

export interface Task {
  readonly framework: 'Celery' | 'Sidekiq' | 'RQ' | 'Laravel'
  readonly name: string
  /** The arguments as text for display. Absent if they cannot be read, for example because they are encrypted. */
  readonly arguments?: string
}

export interface TaskMessage {
  readonly body: unknown
  readonly headers?: Fields
}

type Fields = Readonly<Record<string, unknown>>

const NAME_CHARS_MAX = 200
const ARGUMENTS_CHARS_MAX = 2_000
/** Base64 turns the start of a JSON object, `{"`, into these characters. */
const BASE64_OF_OBJECT = 'ey'
/** The properties that Laravel's trait `Queueable` adds to a job. They are not its arguments. */
const LARAVEL_PROPERTIES =
  /^(?:job|connection|queue|messageGroup|deduplicator|delay|afterCommit|middleware|chained|chain(?:Connection|Queue|CatchCallbacks))$/

const decoder = new TextDecoder()

/** Returns undefined for any other message. Never throws, even if reading the message's body does. */
export function taskOf(message: TaskMessage): Task | undefined {
  const fields = attempt(() => fieldsOf(message.body)) ?? {}
  return attempt(() => celeryTask(message, fields) ?? sidekiqTask(fields) ?? laravelTask(fields))
}

/** Formats a task as a call, such as `mail.send('ann', 7)`. */
export function taskText(task: Task): string {
  return `${task.name}(${task.arguments ?? '…'})`
}

/** A message of RQ is only the id of a job. Returns the name of the hash that describes that job. */
export function rqJobKeyOf(queue: string, message: TaskMessage): string | undefined {
  const prefix = /^(.*\brq}?):queue:/.exec(queue)?.[1]
  const id = prefix && attempt(() => message.body)
  return typeof id === 'string' && /^[\w-]{1,200}$/.test(id) ? `${prefix}:job:${id}` : undefined
}

/** RQ pickles a job's call, but also describes it as text, unless the program has chosen a description. */
export function rqTaskOf(jobFields: ReadonlyMap<string | undefined, string>): Task | undefined {
  const description = jobFields.get('description')
  if (description === undefined) return undefined
  const [, name = description, args] = /^([\w.<>]+)\((.*)\)$/s.exec(description) ?? []
  return newTask('RQ', name, args)
}

/** AMQP carries Celery's headers as its own. Over other protocols, they and the body are in an envelope of JSON. */
function celeryTask(message: TaskMessage, fields: Fields): Task | undefined {
  const isEnvelope = isFields(fields.properties) && isFields(fields.headers) && typeof fields.body === 'string'
  const { task, id, argsrepr, kwargsrepr } = (isEnvelope ? (fields.headers as Fields) : message.headers) ?? {}
  const payload = () => attempt(() => jsonOf(isEnvelope ? fields.body : message.body))
  if (typeof task !== 'string' || typeof id !== 'string') {
    // Version 1 of Celery's protocol has everything in the body.
    const old = isEnvelope ? payload() : fields
    if (!isFields(old) || typeof old.task !== 'string' || typeof old.id !== 'string') return undefined
    return Array.isArray(old.args) ? newTask('Celery', old.task, argumentsText(old.args, old.kwargs)) : undefined
  }
  // Prefer the producer's own text. It exists for every serializer, and programs use it to hide secret arguments.
  if (typeof argsrepr === 'string' && typeof kwargsrepr === 'string') {
    const positional = /^[([](.*?),?[)\]]$/s.exec(argsrepr)?.[1] ?? argsrepr
    return newTask('Celery', task, [positional, kwargsrepr === '{}' ? '' : kwargsrepr].filter(Boolean).join(', '))
  }
  const call = payload()
  return newTask('Celery', task, Array.isArray(call) ? argumentsText(call[0], call[1]) : undefined)
}

function sidekiqTask({ jid, class: name, wrapped, args }: Fields): Task | undefined {
  if (typeof jid !== 'string' || typeof name !== 'string' || !Array.isArray(args)) return undefined
  // Rails' Active Job runs every job through one class, whose only argument describes the real job.
  if (typeof wrapped === 'string' && isFields(args[0]))
    return newTask('Sidekiq', wrapped, argumentsText(args[0].arguments))
  return newTask('Sidekiq', name, argumentsText(args))
}

function laravelTask({ displayName, job, data }: Fields): Task | undefined {
  if (typeof displayName !== 'string' || typeof job !== 'string') return undefined
  const command = isFields(data) ? data.command : undefined
  if (typeof command !== 'string') return newTask('Laravel', displayName, jsonText(data))
  const args = attempt(() => phpPropertiesText(command, LARAVEL_PROPERTIES, ARGUMENTS_CHARS_MAX))
  return newTask('Laravel', displayName, args)
}

function newTask(framework: Task['framework'], name: string, args: string | undefined): Task {
  const shown = args !== undefined && { arguments: truncate(args, ARGUMENTS_CHARS_MAX) }
  return { framework, name: truncate(name, NAME_CHARS_MAX), ...shown }
}

function argumentsText(positional: unknown, named?: unknown): string | undefined {
  if (!Array.isArray(positional)) return undefined
  const all = isFields(named) && Object.keys(named).length > 0 ? [...positional, named] : positional
  return attempt(() => all.map(jsonText).join(', '))
}

function fieldsOf(body: unknown): Fields | undefined {
  // Most other bodies are ruled out by their first character, without being parsed.
  const start = body instanceof Uint8Array ? decoder.decode(body.subarray(0, 2)) : body
  if (typeof start === 'string' && !/^\[?\{/.test(start) && !start.startsWith(BASE64_OF_OBJECT)) return undefined
  const value = jsonOf(body)
  // Celery's hash `unacked`, where tasks wait for their ETA, has each message as `[envelope, exchange, routingKey]`.
  const fields = Array.isArray(value) && value.length === 3 && isFields(value[0]?.properties) ? value[0] : value
  return isFields(fields) ? fields : undefined
}

/** Parses JSON, which may be in base64. A body that the SDK has decoded is returned unchanged. */
function jsonOf(body: unknown): unknown {
  const text = body instanceof Uint8Array ? decoder.decode(body) : body
  if (typeof text !== 'string') return text
  if (/^[[{]/.test(text)) return parseKeepingDigits(text)
  const binary = atob(text)
  return parseKeepingDigits(decoder.decode(new Uint8Array(binary.length).map((_, at) => binary.charCodeAt(at))))
}

function jsonText(value: unknown): string | undefined {
  const json: string | undefined = JSON.stringify(value)
  return json && restoreDigits(json)
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** A message may hold anything, so whatever cannot be decoded counts as absent. */
function attempt<Value>(decode: () => Value): Value | undefined {
  try {
    return decode()
  } catch {
    return undefined
  }
}

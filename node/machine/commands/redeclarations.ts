/**
 * Recognizes the declarations and bindings that ask for what exists already. A user without the permission `configure`
 * may send them (permissions.ts). The fields come from a client, so each may be anything.
 */
import { isObject } from '../../../wire/guards.ts'
import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { isQueueSetting, type QueueSettings, queueSettingProblem } from '../../../wire/model/queue-settings.ts'
import { RETENTION_LIMITS, type RetentionLimits, retentionProblem } from '../../../wire/model/stream.ts'
import { settingText } from '../base/setting-text.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import type { Queue, State, Stream } from '../state/state.ts'

/** Whether the declaration can only verify an existing object. If they differ, it fails and changes nothing. */
export function onlyCompares(state: State, { type, queue, exchange, mustMatch }: Fields): boolean {
  if (type === 'declareExchange') return typeof exchange === 'string' && state.exchanges.get(exchange) !== undefined
  return type === 'configureQueue' && mustMatch === true && sharedQueue(state, queue) !== undefined
}

/**
 * Whether the declared object already exists exactly as the command needs it. The caller then skips the command,
 * because even such a declaration could change settings that are another protocol's defaults.
 */
export function changesNothing(state: State, fields: Fields): boolean {
  const queue = sharedQueue(state, fields.queue)
  const stream = typeof fields.stream === 'string' ? state.streams.get(fields.stream) : undefined
  const { settings = {}, match, pattern, durable = true, exclusive = false } = fields
  switch (fields.type) {
    case 'declareQueue':
      return queue?.durable === durable && exclusive === false
    case 'configureQueue':
      return queue !== undefined && fields.ifProtocol === undefined && hasSettings(state, queue, settings)
    case 'declareGroup':
      if (stream === undefined || queue?.group?.stream !== stream) return false
      return hasSettings(state, queue, settings) && (match === undefined || isSameSet(queue.group.cursor.match, match))
    case 'declareStream':
      return stream !== undefined && (fields.ifAbsent === true || isDeclared(stream, fields))
    case 'bind':
      return queue?.bindings.has(pattern as string) === true
    case 'bindStream':
      return stream?.bindings.has(pattern as string) === true
    case 'bindExchange':
      return hasBinding(state, fields)
    default:
      return false
  }
}

function sharedQueue({ queues }: State, name: Value): Queue | undefined {
  const queue = typeof name === 'string' ? queues.get(name) : undefined
  return queue?.owner === undefined ? queue : undefined
}

function hasSettings(state: State, { durable, settings }: Queue, wanted: Value): boolean {
  if (!isObject(wanted)) return false
  const present: QueueSettings = { ...settings, durable, exclusive: false }
  return Object.entries(wanted).every(([name, value]) => {
    if (!isQueueSetting(name, state.machineVersion)) return false
    if (value === null) return present[name] === undefined
    return queueSettingProblem(name, value) === undefined && settingText(present[name]) === settingText(value)
  })
}

function isSameSet(present: readonly string[], wanted: Value): boolean {
  if (!Array.isArray(wanted)) return false
  const distinct = new Set<Value>(wanted)
  return distinct.size === present.length && present.every((each) => distinct.has(each))
}

/** A declaration never shrinks a stream. So it changes nothing if the stream has at least what it asks for. */
function isDeclared(stream: Stream, fields: Fields): boolean {
  const { retention, partitions = 1, bind = [], segmentBytes = stream.segmentBytes, maxKeys = 0, maxBytes = 0 } = fields
  if (fields.mustBeNew === true || retentionProblem(retention) !== undefined || !Array.isArray(bind)) return false
  const isWithin = (wanted: Value, present: number) => typeof wanted === 'number' && wanted <= present
  const limits = retention as RetentionLimits
  return (
    RETENTION_LIMITS.every((limit) => isWithin(limits[limit] ?? Number.POSITIVE_INFINITY, stream.retention[limit])) &&
    isWithin(partitions, stream.partitions.length) &&
    isWithin(maxKeys, stream.maxKeys) &&
    isWithin(maxBytes, stream.maxBytes) &&
    (fields.latest === true) === (stream.kind === 'store') &&
    (fields.keys !== true || stream.maxKeys > 0) &&
    segmentBytes === stream.segmentBytes &&
    (fields.offload !== true || stream.offload) &&
    bind.every((pattern) => stream.bindings.has(pattern))
  )
}

function hasBinding(state: State, fields: Fields): boolean {
  const { exchange, key, queue, toExchange, arguments: values = NO_HEADERS, ifArguments = values } = fields
  if (typeof exchange !== 'string' || typeof key !== 'string' || typeof values !== 'string') return false
  const target = typeof queue === 'string' ? (sharedQueue(state, queue) ?? state.streams.get(queue)) : undefined
  const to = queue === undefined && typeof toExchange === 'string' ? state.exchanges.get(toExchange) : target
  const from = state.exchanges.get(exchange)
  if (from === undefined || to === undefined || ifArguments !== values) return false
  const isOfTopics = exchange === TOPICS_EXCHANGE && values === NO_HEADERS && target?.bindings.has(key) === true
  return isOfTopics || state.exchanges.has({ from, to, key, arguments: values })
}

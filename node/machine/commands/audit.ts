/**
 * Selects the commands of clients for the audit log: changes that operators make. The effect names the user, the action
 * and the result, and holds no secrets. The node of the session logs it (node/gateway/gateway.ts).
 */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { limits } from '../../../wire/limits.ts'
import { accessKeyProblem } from '../../../wire/model/permissions.ts'
import { settingsText } from '../checkpoint/settings.ts'
import { type Fields, isFields, type Value } from '../entry/msgpack-reader.ts'
import { isSubscription } from '../routing/authorize.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Attachment } from '../state/effect.ts'
import { countProtocolWork } from '../state/protocol-settings.ts'
import type { Session, State } from '../state/state.ts'

type CommandType = ControlCommand['type']

/** The commands that go to the audit log in every machine version that has users. */
const changes: readonly CommandType[] = [
  'configureQueue',
  'overrideSettings',
  'deleteQueue',
  'purgeQueue',
  'pauseQueue',
  'resumeQueue',
  'move',
  'redrive',
  'setUser',
  'removeUser',
]
/** The commands that the rule `auditsRemovals` adds to the audit log. */
const removals: readonly CommandType[] = [
  'unbind',
  'unbindExchange',
  'deleteExchange',
  'endRedrive',
  'addVirtualHost',
  'removeVirtualHost',
]
/** The audited commands that exist since machine version 5 or later. */
const laterChanges: readonly CommandType[] = [
  'removeMessages',
  'promoteMessages',
  'redriveMessages',
  'setSchedule',
  'removeSchedule',
  'runSchedule',
  'setLimit',
  'setBucket',
  'acceptObjectLoss',
  'setRetention',
  'configureStream',
  'configureExchange',
  'trimStream',
  'unbindStream',
  'deleteStream',
  'seekGroup',
  'abortTransaction',
  'deleteOffsets',
  'deleteConsumerGroup',
  'setPolicy',
  'removePolicy',
]
/** The field that names what a command is about, where this is not `queue`. */
const subjects: ReadonlyMap<unknown, string> = new Map<CommandType, string>([
  ['overrideSettings', 'queues'],
  ['setUser', 'user'],
  ['removeUser', 'user'],
  ['declareExchange', 'exchange'],
  ['configureExchange', 'exchange'],
  ['deleteExchange', 'exchange'],
  ['bindExchange', 'exchange'],
  ['unbindExchange', 'exchange'],
  ['addVirtualHost', 'virtualHost'],
  ['removeVirtualHost', 'virtualHost'],
  ['setLimit', 'limit'],
  ['setBucket', 'url'],
  ['acceptObjectLoss', 'key'],
  ['abortTransaction', 'name'],
  ['listen', 'pattern'],
  ['joinConsumerGroup', 'group'],
  ['syncConsumerGroup', 'group'],
  ['leaveConsumerGroup', 'group'],
  ['reconcileGroupMember', 'group'],
  ['releaseGroupMember', 'group'],
  ['commitOffsets', 'group'],
  ['deleteOffsets', 'group'],
  ['deleteConsumerGroup', 'group'],
  ['setPolicy', 'policy'],
  ['removePolicy', 'policy'],
  ['setSchedule', 'schedule'],
  ['removeSchedule', 'schedule'],
  ['runSchedule', 'schedule'],
  ['declareStream', 'stream'],
  ['setRetention', 'stream'],
  ['configureStream', 'stream'],
  ['growStream', 'stream'],
  ['trimStream', 'stream'],
  ['bindStream', 'stream'],
  ['unbindStream', 'stream'],
  ['deleteStream', 'stream'],
])
/**
 * Prepares the audit log entry for a command. Call it before the command runs. Returns the function that reports the
 * command's result, or undefined if the command is not audited.
 */
export function auditOf(
  { state, effects }: ApplyContext,
  session: Session,
  to: Attachment,
  fields: Fields,
): ((code: string | undefined) => void) | undefined {
  const action = fields.type as CommandType
  const subject = fields[subjects.get(action) ?? 'queue']
  if (typeof subject !== 'string' || !state.rules.hasUsers) return undefined
  const isReported = state.rules.auditsRemovals
    ? reportRule(state, session, fields)
    : previousRule(state, session, action, subject)
  return (code) => {
    if (!isReported(code)) return
    if (code === undefined && action === 'configureStream' && fields.validateOnly === true) return
    const detail = state.rules.auditsRemovals
      ? (bindingText(fields) ?? accessKeyText(fields) ?? limitText(fields) ?? policyDetail(fields))
      : undefined
    effects.push({
      type: 'audited',
      to,
      user: session.user,
      action,
      // Truncate the name of the command's subject, since invalid input may be longer than any valid name.
      subject: subject.slice(0, limits.nameBytesMax),
      ...(detail !== undefined && { detail }),
      ...(code !== undefined && { code }),
    })
  }
}

/**
 * Called after a command has run, to decide whether it goes to the audit log. `code` is the code of its rejection, or
 * undefined if it succeeded.
 */
type ReportRule = (code: string | undefined) => boolean

function reportRule(state: State, session: Session, fields: Fields): ReportRule {
  const action = fields.type as CommandType
  const isAboutQueue = action === 'unbindExchange' || !subjects.has(action)
  const queue = isAboutQueue && typeof fields.queue === 'string' ? fields.queue : ''
  const isListed = changes.includes(action) || removals.includes(action) || laterChanges.includes(action)
  if ((action === 'declareStream' || action === 'growStream') && state.rules.reportsAllProtocols) {
    const hasChanged = watchStream(state, fields.stream as string)
    const partitions = state.streams.get(fields.stream as string)?.partitions.length ?? Number.POSITIVE_INFINITY
    const grows = action === 'growStream' || (typeof fields.partitions === 'number' && fields.partitions > partitions)
    return (code) => (grows ? code !== undefined : code === 'Forbidden') || hasChanged()
  }
  const isDryRun = action === 'seekGroup' && fields.dryRun === true
  if (!isListed || isDryRun || isTemporary(state, session, queue)) return (code) => code === 'Forbidden'
  // Applications declare their queues and schedules, and remove old bindings, at each start. So only a change or a
  // rejection is reported.
  if (action === 'configureQueue') {
    const hasChanged = watchSettings(state, queue)
    return (code) => code !== undefined || hasChanged()
  }
  if (action === 'setSchedule' || action === 'removeSchedule') {
    const previous = state.schedules.get(fields.schedule as string)
    return (code) => code !== undefined || state.schedules.get(fields.schedule as string) !== previous
  }
  if (action !== 'unbind' && action !== 'unbindExchange' && action !== 'unbindStream') return () => true
  const count = () => state.bindings.size + state.exchanges.bindings + state.streamBindings.size
  const before = count()
  return (code) => (code !== undefined && code !== 'NotFound') || count() !== before
}

/** Decides whether a command goes to the audit log in the machine versions before the rule `auditsRemovals`. */
function previousRule(state: State, session: Session, action: CommandType, subject: string): ReportRule {
  if (!changes.includes(action) || isTemporary(state, session, subject)) return () => false
  return action === 'configureQueue' ? watchSettings(state, subject) : () => true
}

/**
 * Whether the queue is exclusive to the session, or is a subscription's queue that no longer exists. Clients create and
 * delete such queues all the time, so the audit log leaves them out.
 */
function isTemporary(state: State, session: Session, queue: string): boolean {
  return state.queues.get(queue)?.owner === session || isSubscription(state, queue)
}

/** Returns a function that says whether the queue existed at this call and its settings have changed since. */
function watchSettings(state: State, queue: string): () => boolean {
  const before = settingsOf(state, queue)
  return () => before !== undefined && settingsOf(state, queue) !== before
}

/**
 * Returns a function that says whether the stream existed at this call, and its retention or its number of partitions
 * has changed since.
 */
function watchStream({ streams }: State, name: string): () => boolean {
  const stream = streams.get(name)
  if (stream === undefined) return () => false
  const text = () =>
    [stream.retention.ageMs, stream.retention.bytes, stream.retention.count, stream.partitions.length].join()
  const before = text()
  return () => text() !== before
}

/** Describes for the audit log the binding that a command adds or removes. Undefined for other commands. */
function bindingText({ type, pattern, key, queue, toExchange }: Fields): string | undefined {
  const quoted = (name: Value) => `'${typeof name === 'string' ? name.slice(0, limits.nameBytesMax) : ''}'`
  if (type === 'bind' || type === 'unbind' || type === 'bindStream' || type === 'unbindStream')
    return `pattern ${quoted(pattern)}`
  if (type !== 'bindExchange' && type !== 'unbindExchange') return undefined
  return `key ${quoted(key)} to ${queue === undefined ? `exchange ${quoted(toExchange)}` : `queue ${quoted(queue)}`}`
}

function limitText({ type, value }: Fields): string | undefined {
  if (type !== 'setLimit') return undefined
  return value === null ? 'default' : typeof value === 'number' ? `value ${value}` : undefined
}

/** Describes for the audit log where the policy of a command is. Undefined for other commands. */
function policyDetail({ type, virtualHost = '/', operator }: Fields): string | undefined {
  if ((type !== 'setPolicy' && type !== 'removePolicy') || typeof virtualHost !== 'string') return undefined
  return `${operator === true ? 'operator policy' : 'policy'} in '${virtualHost.slice(0, limits.nameBytesMax)}'`
}

/** Names the access keys that the command adds and removes, if any. */
function accessKeyText({ type, accessKeys }: Fields): string | undefined {
  if (type !== 'setUser' || !isFields(accessKeys)) return undefined
  const valid = Object.entries(accessKeys).filter(([id, change]) => accessKeyProblem(id, change) === undefined)
  // List at most twice the number of access keys that a user may have, which covers a command that replaces them all.
  const named = valid.slice(0, 2 * limits.accessKeysPerUserMax)
  return named.map(([id, change]) => `${change === null ? 'remove' : 'add'} access key ${id}`).join(', ') || undefined
}

function settingsOf(state: State, name: string): string | undefined {
  const queue = state.queues.get(name)
  countProtocolWork(state, queue?.settings.protocol)
  return queue === undefined ? undefined : settingsText(queue.settings)
}

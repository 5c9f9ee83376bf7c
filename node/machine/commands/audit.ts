/**
 * The rules that decide which commands of table.ts go to the audit log: changes by operators, and forbidden attempts.
 * An audited command produces an effect without secrets, which the client's node logs (node/gateway/gateway.ts).
 */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { isObject } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import { accessKeyProblem } from '../../../wire/model/permissions/credentials.ts'
import { trustProblem } from '../../../wire/model/trust.ts'
import { settingsText } from '../checkpoint/settings.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import { isSubscription } from '../routing/authorize.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Attachment } from '../state/effect.ts'
import { countProtocolWork } from '../state/protocol-settings.ts'
import type { Session, State } from '../state/state.ts'
import type { AuditRule } from './result.ts'

type Watch = AuditRule['watch']

/** The most trust rules that one audit line names. */
const RULES_NAMED_MAX = 100

const isForbidden = (code: string | undefined) => code === 'Forbidden'

function rule(subject: string, watch: Watch, detail?: AuditRule['detail']): AuditRule {
  return { subject, watch, detail }
}

function unlessTemporary(watch: Watch): Watch {
  return (state, session, fields) =>
    isTemporary(state, session, fields.queue) ? isForbidden : watch(state, session, fields)
}

export const never = rule('type', () => () => false)
/** The audit rule for commands that applications send all the time: logs only those that are forbidden. */
export const ifForbidden = (subject: string, detail?: AuditRule['detail']) => rule(subject, () => isForbidden, detail)
export const always = (subject: string, detail?: AuditRule['detail']) => rule(subject, () => () => true, detail)
/** An audit rule that logs every use of a queue command, unless a client acts on its own temporary queue. */
export const queueChange = rule('queue', unlessTemporary(always('queue').watch))

export const bind = (subject: 'queue' | 'stream') => ifForbidden(subject, patternText)
export const bindExchange = ifForbidden('exchange', bindingText)
export const user = always('user', credentialsText)
export const limit = always('limit', limitText)
export const policy = always('policy', policyText)
export const seek = rule('queue', (state, session, fields) =>
  fields.dryRun === true ? isForbidden : queueChange.watch(state, session, fields),
)
export const streamSettings = rule('stream', (_, __, fields) => (code) => !!code || fields.validateOnly !== true)

// Applications declare their queues, streams and schedules, and remove old bindings, at each start. So the following
// rules log only a change or a rejection.
export const queueSettings = rule(
  'queue',
  unlessTemporary((state, _, fields) => {
    const hasChanged = watchSettings(state, fields.queue as string)
    return (code) => code !== undefined || hasChanged()
  }),
)

export const streamGrowth = rule('stream', (state, _, { type, stream, partitions }) => {
  if (!state.rules.reportsAllProtocols) return isForbidden
  const hasChanged = watchStream(state, stream as string)
  const present = state.streams.get(stream as string)?.partitions.length ?? Number.POSITIVE_INFINITY
  const grows = type === 'growStream' || (typeof partitions === 'number' && partitions > present)
  return (code) => (grows ? code !== undefined : isForbidden(code)) || hasChanged()
})

export const schedule = rule('schedule', ({ schedules }, _, fields) => {
  const previous = schedules.get(fields.schedule as string)
  return (code) => code !== undefined || schedules.get(fields.schedule as string) !== previous
})

const watchBindings: Watch = (state) => {
  const count = () => state.bindings.size + state.exchanges.bindings + state.streamBindings.size
  const before = count()
  return (code) => (code !== undefined && code !== 'NotFound') || count() !== before
}
export const unbind = rule('queue', unlessTemporary(watchBindings), patternText)
export const unbindStream = rule('stream', watchBindings, patternText)
export const unbindExchange = rule('exchange', unlessTemporary(watchBindings), bindingText)

/**
 * Call it before a command runs. Returns a function that writes the command's result to the audit log, or undefined if
 * the command cannot be audited.
 */
export function startAudit(
  { state, effects }: ApplyContext,
  session: Session,
  to: Attachment,
  fields: Fields,
  audit: AuditRule,
): ((code: string | undefined) => void) | undefined {
  const action = fields.type as ControlCommand['type']
  const subject = fields[audit.subject]
  if (typeof subject !== 'string' || !state.rules.hasUsers) return undefined
  const isReported = state.rules.auditsRemovals
    ? audit.watch(state, session, fields)
    : watchInVersion4(state, session, action, subject)
  return (code) => {
    if (!isReported(code)) return
    const detail = state.rules.auditsRemovals ? audit.detail?.(fields, state) : undefined
    effects.push({
      type: 'audited',
      to,
      user: session.user,
      action,
      // Truncate the name, since a rejected command may have one of any length.
      subject: subject.slice(0, limits.nameBytesMax),
      ...(detail !== undefined && { detail }),
      ...(code !== undefined && { code }),
    })
  }
}

/** The only commands that machine version 4 writes to the audit log. Do not add new commands. */
const AUDITED_IN_VERSION_4 =
  /^((configure|delete|purge|pause|resume)Queue|overrideSettings|move|redrive|(set|remove)User)$/

function watchInVersion4(state: State, session: Session, action: string, subject: string): ReturnType<Watch> {
  if (!AUDITED_IN_VERSION_4.test(action) || isTemporary(state, session, subject)) return () => false
  return action === 'configureQueue' ? watchSettings(state, subject) : () => true
}

/** Clients create and delete temporary queues all the time, so the audit log leaves them out. */
function isTemporary(state: State, session: Session, queue: Value): boolean {
  return typeof queue === 'string' && (state.queues.get(queue)?.owner === session || isSubscription(state, queue))
}

/** Remembers a queue's settings, and returns a test for whether they have changed. False if the queue did not exist. */
function watchSettings(state: State, queue: string): () => boolean {
  const before = settingsOf(state, queue)
  return () => before !== undefined && settingsOf(state, queue) !== before
}

/**
 * Remembers a stream's retention and partition count, and returns a test for whether they have changed. The test
 * returns false if the stream did not exist.
 */
function watchStream({ streams }: State, name: string): () => boolean {
  const stream = streams.get(name)
  if (stream === undefined) return () => false
  const text = () =>
    [stream.retention.ageMs, stream.retention.bytes, stream.retention.count, stream.partitions.length].join()
  const before = text()
  return () => text() !== before
}

function quoted(name: Value): string {
  return `'${typeof name === 'string' ? name.slice(0, limits.nameBytesMax) : ''}'`
}

function patternText({ pattern }: Fields): string {
  return `pattern ${quoted(pattern)}`
}

function bindingText({ key, queue, toExchange }: Fields): string {
  return `key ${quoted(key)} to ${queue === undefined ? `exchange ${quoted(toExchange)}` : `queue ${quoted(queue)}`}`
}

function limitText({ value }: Fields): string | undefined {
  return value === null ? 'default' : typeof value === 'number' ? `value ${value}` : undefined
}

function policyText({ virtualHost = '/', operator }: Fields): string | undefined {
  if (typeof virtualHost !== 'string') return undefined
  return `${operator === true ? 'operator policy' : 'policy'} in ${quoted(virtualHost)}`
}

function credentialsText({ accessKeys, trust }: Fields, { rules }: State): string | undefined {
  return [...accessKeyTexts(accessKeys), ...(rules.hasTrustRules ? trustTexts(trust) : [])].join(', ') || undefined
}

function trustTexts(trust: Value): string[] {
  const changes = isObject(trust) ? Object.entries(trust) : []
  const named = changes.slice(0, RULES_NAMED_MAX).filter(([rule, change]) => trustProblem(rule, change) === undefined)
  const texts = named.map(([rule, change]) => `${change === null ? 'drop' : 'add'} trust rule '${rule}'`)
  return changes.length > RULES_NAMED_MAX ? [...texts, `and ${changes.length - RULES_NAMED_MAX} more rules`] : texts
}

function accessKeyTexts(accessKeys: Value): string[] {
  if (!isObject(accessKeys)) return []
  const valid = Object.entries(accessKeys).filter(([id, change]) => accessKeyProblem(id, change) === undefined)
  // Limit the length of the audit line. A valid command at most removes all of a user's keys and adds as many.
  const named = valid.slice(0, 2 * limits.accessKeysPerUserMax)
  return named.map(([id, change]) => `${change === null ? 'remove' : 'add'} access key ${id}`)
}

function settingsOf(state: State, name: string): string | undefined {
  const queue = state.queues.get(name)
  countProtocolWork(state, queue?.settings.protocol)
  return queue === undefined ? undefined : settingsText(queue.settings)
}

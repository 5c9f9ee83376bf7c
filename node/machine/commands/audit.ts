/**
 * Which commands of clients are for the audit log: changes that operators make. The effect names who did what, and with
 * which result, but holds no secrets. The node of the session logs it (node/gateway/gateway.ts).
 */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { settingsText } from '../checkpoint/settings.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import { isSubscription } from '../routing/authorize.ts'
import type { Step } from '../state/apply-context.ts'
import type { Attachment } from '../state/effect.ts'
import type { Session, State } from '../state/state.ts'

type CommandType = ControlCommand['type']

/** The changes that every machine version with users reports. */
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
/** What the rule `auditsRemovals` adds. */
const removals: readonly CommandType[] = ['unbind', 'unbindExchange', 'deleteExchange', 'endRedrive']
/** The field that names what a command is about, where this is not `queue`. */
const subjects: ReadonlyMap<unknown, string> = new Map<CommandType, string>([
  ['overrideSettings', 'queues'],
  ['setUser', 'user'],
  ['removeUser', 'user'],
  ['declareExchange', 'exchange'],
  ['deleteExchange', 'exchange'],
  ['bindExchange', 'exchange'],
  ['unbindExchange', 'exchange'],
  ['listen', 'pattern'],
])
/** Bad input may be longer than any name. */
const SUBJECT_CHARS_MAX = 255

/** To be called before the command. Returns the function that reports it afterwards, or undefined if nobody needs that. */
export function auditOf(
  { state, effects }: Step,
  session: Session,
  to: Attachment,
  fields: Fields,
): ((code: string | undefined) => void) | undefined {
  const action = fields.type as CommandType
  const subject = fields[subjects.get(action) ?? 'queue']
  if (typeof subject !== 'string' || !state.rules.hasUsers) return undefined
  const isReported = state.rules.auditsRemovals
    ? reportRule(state, session, fields)
    : formerRule(state, session, action, subject)
  return (code) => {
    if (!isReported(code)) return
    const detail = state.rules.auditsRemovals ? bindingText(fields) : undefined
    effects.push({
      type: 'audited',
      to,
      user: session.user,
      action,
      subject: subject.slice(0, SUBJECT_CHARS_MAX),
      ...(detail !== undefined && { detail }),
      ...(code !== undefined && { code }),
    })
  }
}

/** Says after a command whether it is reported. `code` is that of its refusal. */
type ReportRule = (code: string | undefined) => boolean

function reportRule(state: State, session: Session, fields: Fields): ReportRule {
  const action = fields.type as CommandType
  const isAboutQueue = action === 'unbindExchange' || !subjects.has(action)
  const queue = isAboutQueue && typeof fields.queue === 'string' ? fields.queue : ''
  const isListed = changes.includes(action) || removals.includes(action)
  if (!isListed || isTemporary(state, session, queue)) return (code) => code === 'Forbidden'
  // Programs declare their queues and tidy their bindings at each start. Only a change or a refusal is of interest.
  if (action === 'configureQueue') {
    const hasChanged = watchSettings(state, queue)
    return (code) => code !== undefined || hasChanged()
  }
  if (action !== 'unbind' && action !== 'unbindExchange') return () => true
  const count = () => state.bindings.size + state.exchanges.bindings
  const before = count()
  return (code) => (code !== undefined && code !== 'NotFound') || count() !== before
}

/** The rule before `auditsRemovals`. */
function formerRule(state: State, session: Session, action: CommandType, subject: string): ReportRule {
  if (!changes.includes(action) || isTemporary(state, session, subject)) return () => false
  return action === 'configureQueue' ? watchSettings(state, subject) : () => true
}

/** Clients make and delete queues of their own all the time. Such a queue may have gone before the command. */
function isTemporary(state: State, session: Session, queue: string): boolean {
  return state.queues.get(queue)?.owner === session || isSubscription(state, queue)
}

/** Returns a function that says whether the queue, which exists now, has other settings by then. */
function watchSettings(state: State, queue: string): () => boolean {
  const before = settingsOf(state, queue)
  return () => before !== undefined && settingsOf(state, queue) !== before
}

/** Names the binding that the command is about, if any. */
function bindingText({ type, pattern, key, queue, toExchange }: Fields): string | undefined {
  const quoted = (name: Value) => `'${typeof name === 'string' ? name.slice(0, SUBJECT_CHARS_MAX) : ''}'`
  if (type === 'bind' || type === 'unbind') return `pattern ${quoted(pattern)}`
  if (type !== 'bindExchange' && type !== 'unbindExchange') return undefined
  return `key ${quoted(key)} to ${queue === undefined ? `exchange ${quoted(toExchange)}` : `queue ${quoted(queue)}`}`
}

function settingsOf({ queues }: State, name: string): string | undefined {
  const queue = queues.get(name)
  return queue === undefined ? undefined : settingsText(queue.settings)
}

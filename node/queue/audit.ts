/**
 * Which commands of clients are for the audit log: changes that operators make. The effect names who did what, and with
 * which result, but holds no secrets. The node of the session logs it (node/gateway/audit.ts).
 */
import type { ControlCommand } from '../../wire/control-frame.ts'
import type { Fields } from './command-reader.ts'
import type { Attachment } from './effect.ts'
import { isSubscription } from './permission.ts'
import type { Session, State } from './state.ts'
import type { Step } from './step.ts'
import { settingsText } from './stored-settings.ts'

/** The field that names what the command changes. */
const subjects: Partial<Readonly<Record<ControlCommand['type'], string>>> = {
  configureQueue: 'queue',
  overrideSettings: 'queues',
  deleteQueue: 'queue',
  purgeQueue: 'queue',
  pauseQueue: 'queue',
  resumeQueue: 'queue',
  move: 'queue',
  redrive: 'queue',
  setUser: 'user',
  removeUser: 'user',
}
/** Bad input may be longer than any name. */
const SUBJECT_CHARS_MAX = 255

/** To be called before the command. Returns the function that reports it afterwards, or undefined if nobody needs that. */
export function auditOf(
  { state, effects }: Step,
  session: Session,
  to: Attachment,
  fields: Fields,
): ((code: string | undefined) => void) | undefined {
  const field = subjects[fields.type as ControlCommand['type']]
  const subject = field === undefined ? undefined : fields[field]
  if (typeof subject !== 'string' || !state.rules.hasUsers) return undefined
  // Clients make and delete queues of their own all the time. Such a queue may have gone before the command.
  if (state.queues.get(subject)?.owner === session || isSubscription(state, subject)) return undefined
  const settings = settingsOf(state, subject)
  return (code) => {
    // Programs declare their queues at each start. Only a change is of interest.
    if (fields.type === 'configureQueue' && (settings === undefined || settingsOf(state, subject) === settings)) return
    const action = fields.type as string
    const about = subject.slice(0, SUBJECT_CHARS_MAX)
    effects.push({
      type: 'audited',
      to,
      user: session.user,
      action,
      subject: about,
      ...(code !== undefined && { code }),
    })
  }
}

function settingsOf({ queues }: State, name: string): string | undefined {
  const queue = queues.get(name)
  return queue === undefined ? undefined : settingsText(queue.settings)
}

/**
 * Applies node frames: the nodes' commands about sessions and time (entry/node-command.ts). An invalid command has no
 * effect, except that an identifiable requester of an attachment gets a rejection.
 */

import type { HeldDeliveries } from '../../../wire/frames/session.ts'
import { limits } from '../../../wire/limits.ts'
import { loginNameProblem } from '../../../wire/model/rights.ts'
import { isRun } from '../base/ranges.ts'
import { type Fields, isFields, readFields, type Value } from '../entry/msgpack-reader.ts'
import type { NodeCommand } from '../entry/node-command.ts'
import {
  attachSession,
  detachSession,
  endGrace,
  loseBoot,
  openSession,
  type Refusal,
  startBoot,
} from '../lifecycle/sessions.ts'
import type { Step } from '../state/apply-context.ts'
import { inForce } from '../state/state.ts'

/** What each command does. One of entry/node-command.ts that is missing here does not compile. */
const commands: Readonly<Record<NodeCommand['type'], (step: Step, fields: Fields) => void>> = {
  openSession: (step, fields) => askForAttachment(step, fields, open),
  attach: (step, fields) => askForAttachment(step, fields, attach),
  detach,
  nodeStarted,
  nodeLost: (step, fields) => isBoot(fields) && loseBoot(step, fields.node, fields.bootId),
  // Only the stamp of its entry matters, and that is applied already.
  advance: () => {},
}

export function applyNodeCommand(step: Step, bytes: Uint8Array, view: DataView, at: number, length: number): void {
  const fields = readFields(bytes, view, at, length)
  const type = fields?.type
  if (fields === undefined || typeof type !== 'string' || !Object.hasOwn(commands, type)) return
  commands[type as NodeCommand['type']](step, fields)
}

type BootFields = Fields & { readonly node: string; readonly bootId: number }
type AskerFields = BootFields & { readonly nonce: number; readonly connection: number; readonly user: string }

function askForAttachment(step: Step, fields: Fields, ask: (step: Step, asker: AskerFields) => Refusal | undefined) {
  if (!isBoot(fields) || !isNumber(fields.nonce)) return
  const { node, bootId, nonce } = fields
  const user = step.state.rules.hasUsers ? (fields.user ?? '') : ''
  const asker = { ...fields, user }
  const refusal = !isUser(user)
    ? invalid('the user has no valid name')
    : isAsker(asker)
      ? ask(step, asker)
      : invalid('the connection is not a number')
  if (refusal !== undefined) step.effects.push({ type: 'attachRefused', node, bootId, nonce, ...refusal })
}

function open(step: Step, asker: AskerFields): Refusal | undefined {
  const { name, leaseMs, detachGraceMs } = asker
  if (typeof name !== 'string' || name.length > limits.nameBytesMax) {
    return invalid(`the name is longer than ${limits.nameBytesMax} characters`)
  }
  if (!isDelay(leaseMs) || !isDelay(detachGraceMs)) {
    return invalid(`lease and grace are not from 0 to ${limits.delayMsMax} milliseconds`)
  }
  const isLocal = step.state.rules.knowsLocalSessions && asker.isLocal === true
  return openSession(step, asker, { name, leaseMs, detachGraceMs, isLocal })
}

function attach(step: Step, asker: AskerFields): Refusal | undefined {
  const held = heldDeliveries(asker.held)
  if (!isNumber(asker.session) || held === undefined) return invalid('the session or the held deliveries make no sense')
  return attachSession(step, asker, asker.session, held)
}

function detach(step: Step, fields: Fields): void {
  const session = isNumber(fields.session) ? step.state.sessions.get(fields.session) : undefined
  if (session === undefined || inForce(session)?.epoch !== fields.epoch) return
  const hasDied = session.isLocal && fields.isNodeDown === true
  detachSession(step, session, hasDied ? 'nodeLost' : 'socketClosed')
  if (hasDied) endGrace(step.state, session)
}

function nodeStarted(step: Step, fields: Fields): void {
  if (!isBoot(fields)) return
  const { node, bootId } = fields
  if (!startBoot(step, node, bootId)) step.effects.push({ type: 'bootRefused', node, bootId })
}

function heldDeliveries(value: Value): HeldDeliveries[] | undefined {
  if (!Array.isArray(value)) return undefined
  const held: HeldDeliveries[] = []
  for (const item of value as readonly Value[]) {
    if (!isFields(item) || !isNumber(item.consumer) || !Array.isArray(item.runs)) return undefined
    if (!item.runs.every(isRun)) return undefined
    held.push({ consumer: item.consumer, runs: item.runs })
  }
  return held
}

function isBoot(fields: Fields): fields is BootFields {
  return isName(fields.node) && isNumber(fields.bootId)
}

function isAsker(fields: BootFields): fields is AskerFields {
  return isNumber(fields.nonce) && isNumber(fields.connection)
}

function isUser(value: Value): value is string {
  return value === '' || (typeof value === 'string' && loginNameProblem('user', value) === undefined)
}

function isName(value: Value): value is string {
  return typeof value === 'string' && value !== '' && value.length <= limits.nameBytesMax
}

/** An integer that is exact and not negative. */
function isNumber(value: Value): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

function isDelay(value: Value): value is number {
  return isNumber(value) && value <= limits.delayMsMax
}

function invalid(message: string): Refusal {
  return { code: 'Validation', message }
}
